package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Field is a setting that changes. From or To is empty if the setting is not set.
type Field struct {
	Key  string `json:"key"`
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

// hidden stands for a value that may be confidential. Plans end up in logs.
const hidden = "***"

// keyOf returns the key for the path of a JSON field of a function, a schedule or a source.
func keyOf(path string) string {
	for _, s := range setting.All {
		if s.Field != "" && s.JSON == path {
			return s.Key
		}
	}
	return strings.ReplaceAll(path, "_", "-")
}

// settings are values as text, by key.
type settings map[string]string

// settingsOf flattens the JSON of v. So a new field is compared without being listed here.
func settingsOf(v any) settings {
	b, _ := json.Marshal(v) // only NaN fails, which Validate rejects
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	var fields object
	_ = d.Decode(&fields) // it has just been encoded
	s := settings{}
	s.add("", fields)
	return s
}

func (s settings) add(prefix string, fields object) {
	for name, value := range fields {
		path := prefix + name
		key := keyOf(path)
		switch v := value.(type) {
		case object:
			if path == "web" {
				s[key] = "true"
			}
			if path == "web" || path == "http" {
				s.add(path+".", v)
				continue
			}
			for name, value := range v { // the names are the user's
				s[key+"."+name] = text(value)
			}
		case json.Number:
			s[key] = v.String()
			if ms, err := v.Int64(); err == nil && strings.HasSuffix(path, "_ms") {
				s[key] = (time.Duration(ms) * time.Millisecond).String()
			}
		default:
			s[key] = text(v)
		}
	}
}

// text formats a JSON value for one line. Different strings give different texts, and none is empty.
func text(v any) string {
	if s, ok := v.(string); ok && s != "" && quote(s) == `"`+s+`"` {
		return s
	}
	b, _ := json.Marshal(v) // it has just been decoded
	return string(b)
}

// functionSettings leaves out what the cluster adds to a deployment, and what has no effect.
func functionSettings(f client.Function) settings {
	f.Tags = slices.Compact(slices.Sorted(slices.Values(f.Tags)))
	f.AliasURLs, f.Controls = nil, api.Controls{}
	s := settingsOf(f)
	for _, key := range []string{
		"name", "tenant", "version", "artifact-bytes", "published", "mode", "url", "hold-memory", "isolated",
		"modified-ms", "named",
	} {
		delete(s, key)
	}
	if f.Runtime == api.RuntimeProcess {
		delete(s, "sandbox")
	}
	s["code"] = short(f.Artifact)
	if len(f.Layers) > 0 {
		var digests []string
		for _, l := range f.Layers {
			digests = append(digests, l.Artifact)
		}
		s["layer"] = fmt.Sprintf("%s (%016x)", count(len(digests), "layer"), api.Hash(strings.Join(digests, "")))
	}
	return s
}

// short abbreviates a digest. 64 bits are enough to tell two versions of a function apart.
func short(digest string) string { return digest[:min(16, len(digest))] }

// diff returns the fields that differ, in the order of their keys.
func diff(from, to settings) (out []Field) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(to))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		f := Field{key, from[key], to[key]}
		if f.From == f.To {
			continue
		}
		if strings.HasPrefix(key, "env.") || key == "payload" {
			f.From, f.To = hide(f.From), hide(f.To)
		}
		out = append(out, f)
	}
	return out
}

func hide(value string) string {
	if value == "" {
		return ""
	}
	return hidden
}
