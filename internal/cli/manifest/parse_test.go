package manifest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"
)

func parse(text string) *File { return parseWith(text, nil) }

func parseWith(text string, variables map[string]Value) *File {
	return Parse("app.yaml", []byte(text), variables)
}

const sample = `app: shop
x-base: &base {path: café, memory: 64}
functions:
  f:
    memory: 256MB
    <<: *base
    public: Yes
    tag: ssd
    env: {VERSION: 1.10, ID: 007, EMPTY: ""}
schedules:
  s:
    cron: "@daily"
    function: f
    payload: {b: [1.50, True, ~], a: 2026-01-01}
---
`

func TestEncodingsGiveTheSameFile(t *testing.T) {
	utf16 := func(order unicode.Endianness) string {
		text, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(sample)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	want := []Setting{
		{"memory", 5, []string{"256MB"}}, {"public", 7, []string{"true"}}, {"tag", 8, []string{"ssd"}},
		{"env", 9, []string{"VERSION=1.10", "ID=007", "EMPTY="}}, {"path", 2, []string{"café"}},
	}
	for name, text := range map[string]string{
		"plain": sample, "BOM": "\ufeff" + sample, "CRLF": strings.ReplaceAll(sample, "\n", "\r\n"),
		"UTF-16LE": utf16(unicode.LittleEndian), "UTF-16BE": utf16(unicode.BigEndian),
	} {
		f := parse(text)
		if err := f.Err(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if d := cmp.Diff(want, f.Functions[0].Settings); d != "" {
			t.Errorf("%s: %s", name, d)
		}
		if got, want := f.Schedules[0].Spec.Payload, `{"b":[1.50,true,null],"a":"2026-01-01"}`; got != want {
			t.Errorf("%s: payload %s, want %s", name, got, want)
		}
	}
}

const (
	function = "app: a\nfunctions:\n  f:\n    path: f\n"
	schedule = "app: a\nschedules:\n  s:\n    function: f\n"
)

// mistakes has files with one error, and how it begins.
var mistakes = map[string]string{
	"# nothing":                             "1: the file is empty",
	"- a":                                   "1: want the keys app and functions",
	"functions:":                            "1: the application has no name",
	"app: My Shop":                          `1: app "My Shop": want`,
	"app: a\nfunction:":                     `2: unknown key "function" (did you mean functions?)`,
	"app: a\nsecrets: {A: b}":               "2: secrets do not belong in the file",
	"app: a\nfunctions: [f]":                "2: functions: want a mapping",
	"app: a\nfunctions:\n  f:":              "3: f: no code",
	"app: a\n---\napp: b":                   "2: a second YAML document",
	"app: a\n# caf\xe9":                     "2: not UTF-8",
	"a\x00p\x00p\x00":                       "1: not UTF-8",
	"app: a\nx-a: &a {<<: *a}":              "1: with its aliases expanded",
	function + "  f:\n    path: g":          `5: "f" is already defined at line 3`,
	function + "    path: g":                `5: "path" is already defined at line 4`,
	function + "\tmemory: 1":                "5: a tab in the indentation",
	function + "    <<: *base":              "5: invalid YAML: unknown anchor 'base'",
	function + "   memory: 1\n    tag: a\n": "5: invalid YAML: did not find expected key (check the indentation)",
	function + "    command: echo a: b\n":   `5: a value that contains ": " needs quotes`,
	function + "    env: [TOKEN:hunter2]":   "5: f: env: want NAME=VALUE",
	function + "    timeout: 1s":            `5: f: unknown key "timeout" (did you mean run-timeout?)`,
	function + "    runTimeout: 1s":         `5: f: unknown key "runTimeout" (did you mean run-timeout?)`,
	function + "    tags: [a]":              `5: f: unknown key "tags" (did you mean tag?)`,
	function + "    reset: true":            `5: f: unknown key "reset"`,
	function + "    memory:":                "5: f: memory: no value",
	function + "    memory: [1]":            "5: f: memory: want one value",
	function + "    public: 1":              "5: f: public: want true or false",
	function + "    env:\n      A:":         `6: "A": want NAME: VALUE`,
	function + "    tag: *":                 "5: a value that begins with * or @ needs quotes",
	schedule + "    cron: */5 * * * *\n":    "5: a value that begins with * or @ needs quotes",
	schedule + "    cron: @daily\n":         "5: a value that begins with * or @ needs quotes",
	schedule:                                "3: s: a schedule needs the keys cron and function",

	"app: a\nvariable:":              `2: unknown key "variable" (did you mean variables?)`,
	"app: a\nvariables: [A]":         "2: variables: want a mapping",
	"app: ${A}\nvariables:\n  A:":    "3: variable A is required: set it with --var A=VALUE",
	"app: a\nvariables: {a-b: c}":    `2: variable "a-b": want letters`,
	"app: a\nvariables: {A: [b]}":    "2: variable A: want one value",
	"app: a\nvariables: {A: '${A}'}": "2: variable A: a default cannot use a variable",
	function + "    tag: [a, ${A}]":  "5: a variable between [ ] or { } needs quotes",
	function + "    env: {A: ${A}}":  "5: a variable between [ ] or { } needs quotes",
}

func TestErrorsNameLineAndCause(t *testing.T) {
	for text, want := range mistakes {
		err := parse(text).Err()
		if err == nil || !strings.Contains(err.Error(), "has 1 error; nothing was changed\napp.yaml:"+want) {
			t.Errorf("%q: got %v\nwant %s", text, err, want)
		}
	}
}

// Whatever a file has, the result is a plan or an error.
func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Add(strings.Replace(staged, "STAGE:\n", "STAGE: a\n", 1))
	for text := range mistakes {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		file := parse(text)
		if file.Err() == nil && file.App == "" {
			t.Error("a valid file without a name")
		}
		file.Check()
		if plan, err := file.Plan(&State{}, true); (plan == nil) == (err == nil) {
			t.Errorf("plan %v, error %v", plan, err)
		}
	})
}
