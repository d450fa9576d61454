package noded

import (
	"encoding/json"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestMask(t *testing.T) {
	m := newMask(map[string]string{"a": "pass", "b": `pass"word`, "short": "1", "pin": "12345",
		"pem": "-\nfirst-line-of-a-key\nend\n"})
	for text, want := range map[string]string{
		`1 pass"word, pass`: "1 ***, ***", `{"p":"pass\"word"}`: `{"p":"***"}`,
		"> first-line-of-a-key\n> end": "> ***\n> end", `"-\nfirst-line-of-a-key\nend"`: `"***"`,
	} {
		if got := m.text(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
	if got := m.document([]byte(`{"pin":12345}`)); !json.Valid(got) {
		t.Errorf("the document became %s", got)
	}
}

func TestSecretsStayOutOfTheDispatchedFunction(t *testing.T) {
	m := &wire.Run{Fn: api.Function{Env: map[string]string{"A": "1"}}}
	m.Fn.Secrets = map[string]string{"B": "b"}
	if _, err := withSecrets(m); err == nil {
		t.Error("a sandbox starts without its secret")
	}
	m.Secrets = map[string]string{"b": "2"}
	if fn, err := withSecrets(m); err != nil || fn.Env["A"]+fn.Env["B"] != "12" || len(m.Fn.Env) != 1 {
		t.Errorf("got %v, %v; the dispatch has %v", fn, err, m.Fn.Env)
	}
}
