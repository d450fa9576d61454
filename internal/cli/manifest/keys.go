package manifest

import (
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Path is the key for the argument PATH of "rubato deploy". Every other key of a function is a flag.
const Path = "path"

// PayloadFile is the key of a schedule that names a file.
const PayloadFile = "payload-file"

// key is what an entry can have. kind is the Type of a setting, or one of the constants below.
type key struct{ name, kind, description string }

const (
	kindText = "string"
	kindBool = "bool"
	kindInt  = "int"
	// kindList is one value or a list, and kindPairs also a mapping, which stands for a list of NAME=VALUE.
	kindList  = setting.List
	kindPairs = "pairs"
	// kindJSON is text, or a mapping or list that is converted to JSON.
	kindJSON = "json"
)

// functionKeys returns the keys for the flags of "rubato deploy", and Path.
func functionKeys() (keys []key) {
	for _, s := range setting.All {
		switch {
		case s.Help == "" || s.Key == "reset": // apply always does
		case s.Inherit == setting.Merged:
			keys = append(keys, key{s.Key, kindPairs, s.Help})
		default:
			keys = append(keys, key{s.Key, s.Type(), s.Help})
		}
	}
	return keys
}

// scheduleKeys are the arguments and flags of "rubato schedule add".
var scheduleKeys = []key{
	{"cron", kindText, `cron expression in quotes, such as "*/5 * * * *" or "@daily"`},
	{"function", kindText, "function to call, as NAME or NAME:ALIAS"},
	{"time-zone", kindText, "time zone of the expression, such as Europe/Berlin (default: UTC)"},
	{"payload", kindJSON, "payload of each call: text, or a mapping or list that is sent as JSON"},
	{PayloadFile, kindText, "file with the payload, relative to this file"},
	{"path", kindText, "path to request from a web server, such as /jobs/cleanup; the payload is the body"},
	{"method", kindText, "HTTP method of the request to the path (default: POST)"},
	{"zone", kindText, "zone that fires the schedule (default: the one that it has, or the gateway chooses)"},
	{"repeat-ticks", kindBool, "if the clock goes back, run ticks again instead of waiting"},
	{"overlap", kindBool, "start a tick although the previous one has not completed"},
}

// foreignKeys maps the keys of other tools to ours.
var foreignKeys = map[string]string{
	"name": "app", "service": "app", "services": "functions",
	"timeout": "run-timeout", "environment": "env", "memory-size": "memory", "code": Path, "source": Path, "dir": Path,
	"schedule": "cron", "tz": "time-zone", "input": "payload",
}

// suggest returns " (did you mean X?)" if a known name is similar, or else "".
func suggest(name string, known []string) string {
	name = name[:min(len(name), 80)]
	best := foreignKeys[strings.ReplaceAll(strings.ToLower(name), "_", "-")]
	if !slices.Contains(known, best) {
		best = conf.Similar(name, known)
	}
	if best == "" {
		best = conf.Similar(strings.ToLower(name), known)
	}
	if best == "" {
		return ""
	}
	return " (did you mean " + best + "?)"
}
