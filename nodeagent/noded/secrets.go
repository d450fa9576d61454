package noded

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// withSecrets returns the function of a dispatch with the values of its secrets in its environment. Only its sandbox
// may get this copy.
func withSecrets(m *wire.Run) (*api.Function, error) {
	if len(m.Fn.Secrets) == 0 {
		return &m.Fn, nil
	}
	fn := m.Fn
	fn.Env = map[string]string{}
	maps.Copy(fn.Env, m.Fn.Env)
	for variable, name := range fn.Secrets {
		value, ok := m.Secrets[name]
		if !ok {
			return nil, fmt.Errorf("%w: the zone's leader has not sent the secret %s", api.ErrFunction, name)
		}
		fn.Env[variable] = value
	}
	return &fn, nil
}

const (
	masked = "***"
	// Shorter values, and shorter lines of a value, are not masked: they would match ordinary output.
	minMaskedValue, minMaskedLine = 4, 16
)

// mask hides the values of a sandbox's secrets in its output. The zero value hides nothing.
type mask struct{ replacer *strings.Replacer }

// newMask hides each value verbatim, as in a string of JSON or Go, and line by line.
func newMask(values map[string]string) mask {
	var hidden []string
	for _, value := range values {
		if value = strings.TrimSpace(value); len(value) < minMaskedValue {
			continue
		}
		inJSON, _ := json.Marshal(value) // cannot fail for a string
		inGo := strconv.Quote(value)
		hidden = append(hidden, value, string(inJSON[1:len(inJSON)-1]), inGo[1:len(inGo)-1])
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); len(line) >= minMaskedLine {
				hidden = append(hidden, line)
			}
		}
	}
	if len(hidden) == 0 {
		return mask{}
	}
	// The first match counts, and one value may begin with another.
	slices.SortFunc(hidden, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	var pairs []string
	for _, s := range hidden {
		pairs = append(pairs, s, masked)
	}
	return mask{strings.NewReplacer(pairs...)}
}

func (m mask) text(s string) string {
	if m.replacer == nil {
		return s
	}
	return m.replacer.Replace(s)
}

func (m mask) bytes(b []byte) []byte {
	if m.replacer == nil || b == nil {
		return b
	}
	return []byte(m.replacer.Replace(string(b)))
}

// document masks a function's error document. If it was JSON, it still is.
func (m mask) document(b []byte) []byte {
	out := m.bytes(b)
	if m.replacer != nil && json.Valid(b) && !json.Valid(out) {
		out, _ = json.Marshal(map[string]string{"errorMessage": string(out)}) // cannot fail for strings
	}
	return out
}
