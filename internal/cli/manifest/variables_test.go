package manifest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const staged = `app: shop-${STAGE}
variables:
  STAGE:
  MEMORY: 0128
  PUBLIC: false
  TEXT: ""
x-text: &text ${TEXT}
functions:
  api-${STAGE}:
    path: f
    memory: ${MEMORY}
    public: ${PUBLIC}
    tag: [*text, *text]
    env:
      OTHER: $STAGE ${PORT} $${PORT} $${STAGE} ${STAGE:-x} ${stage}
schedules:
  s:
    cron: "@daily"
    function: api-${STAGE}
    payload: {"${STAGE}": *text}
`

func TestVariablesAreText(t *testing.T) {
	for _, text := range []string{"", "null", "12", "a: b\nmemory: 1", `"], x: ["`, "*text", "${STAGE}", "$1 # c"} {
		f := parseWith(staged, map[string]Value{"STAGE": {Text: "prod"}, "PUBLIC": {Text: "yes"}, "TEXT": {Text: text}})
		if err := f.Err(); err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		want := Entry{Name: "api-prod", Line: 9, Settings: []Setting{
			{"path", 10, []string{"f"}}, {"memory", 11, []string{"0128"}}, {"public", 12, []string{"true"}},
			{"tag", 13, []string{text, text}},
			{"env", 14, []string{"OTHER=$STAGE ${PORT} ${PORT} ${STAGE} ${STAGE:-x} ${stage}"}},
		}}
		if d := cmp.Diff(want, f.Functions[0].Entry); d != "" || f.App != "shop-prod" {
			t.Errorf("%q: app %s, %s", text, f.App, d)
		}
		if got, want := f.Schedules[0].Spec.Payload, `{"${STAGE}":`+quote(text)+`}`; got != want {
			t.Errorf("payload %s, want %s", got, want)
		}
		const escape = ". For the text itself, write $${"
		objections := []string{
			"app.yaml:15: ${PORT} is not declared: declare it under variables, or use a secret" + escape,
			"app.yaml:15: ${STAGE:-...} is not expanded: write ${NAME}, and its default under variables" + escape,
			"app.yaml:15: ${stage} is not declared (did you mean STAGE?): declare it under variables, or use a secret" + escape,
		}
		if d := cmp.Diff(objections, f.objections); d != "" {
			t.Error(d)
		}
	}
}

func TestEscapesNeedNoVariables(t *testing.T) {
	f := parse(function + "    tag: ${A} $${A} $$")
	if got := f.Functions[0].Value("tag"); got != "${A} ${A} $$" || f.Err() != nil {
		t.Errorf("tag %q, error %v", got, f.Err())
	}
}

func TestUnexpandedReferencesAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		function + "    env: [K=$2b$12$abc, PRICE=$5]":           "",
		function + "    env: {K: $LATEST, L: '$${KEY}'}":         "",
		function + "    command: serve ${PORT} ${A:-b}":          "",
		"x-c: &c serve ${PORT}\n" + function + "    command: *c": "",
		function + "    env:\n      K: ${KEY}":                   "app.yaml:6: ${KEY} is not declared",
		function + "    env: {K: $KEY}":                          "app.yaml:5: $KEY is not expanded",
		function + "    command: a ${KEY}\n    env: K=x${KEY}":   "app.yaml:6: ${KEY} is not declared",
		function + "    env: K=${A}\nvariables:\n  A: ${OTHER}":  "app.yaml:7: ${OTHER} is not declared",
	} {
		if got := strings.Join(parse(text).objections, "\n"); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestGivenValuesAreChecked(t *testing.T) {
	large := strings.Repeat("x", MaxBytes)
	for _, c := range []struct{ text, name, value, want string }{
		{staged, "stage", "a", `2: --var sets "stage", which is not declared under variables (did you mean STAGE?)`},
		{function, "A", "a", `1: --var sets "A", which is not declared`},
		{function + "    public: ${A}\nvariables: {A: true}", "A", "maybe", "5: f: public: want true or false"},
		{function + "  ${A}: {path: g}\nvariables: {A: g}", "A", "f", `5: "f" is already defined at line 3`},
		{"app: a\nvariables: {A: a}\nx-a: " + strings.Repeat("${A}", 1e5), "A", large, "2: with its variables expanded"},
		{"app: a\nvariables: {A: a}\nx-a: &a ${A}\nx-b: [*a, *a, *a, *a]", "A", large, "2: with its variables expanded"},
	} {
		err := parseWith(c.text, map[string]Value{c.name: {c.value, "--var"}}).Err()
		if err == nil || !strings.Contains(err.Error(), "app.yaml:"+c.want) {
			t.Errorf("%.80q: got %.300v\nwant %s", c.text, err, c.want)
		}
	}
}
