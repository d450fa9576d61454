package gateway

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
)

const chatToken = "chat-token-0123456789"

func TestCallOnlyTokenCanOnlyCall(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	d.cfg.Tokens = append(d.cfg.Tokens, Token{Token: chatToken, Tenant: "acme", CallOnly: true})
	g := d.serve(t, d.deps())
	d.callModel(chatPath, chatToken, hello)
	d.z.Respond = gatewaytest.OK
	d.want(d.do("GET", "/v1/models", chatToken, ""), 200, "llama")
	d.want(d.do("GET", "/v1/identity", chatToken, "", "X-Tenant: other"), 200,
		`{"tenant":"acme","operator":false,"call_only":true}`)
	d.want(d.do("GET", "/function/f", chatToken, ""), 200, "result")
	d.want(d.do("POST", invokeF, chatToken, ""), 200, "result")
	w := d.do("POST", invokeF, chatToken, "", "Prefer: respond-async")
	d.want(d.do("GET", w.Header().Get("Location"), chatToken, ""), 200, "pending")

	for pattern, route := range g.routes {
		who := route.Audience
		if who == ForModels || who == ForCallers {
			continue
		}
		method, path, _ := strings.Cut(regexp.MustCompile(`\{.*?\}`).ReplaceAllString(pattern, "f"), " ")
		d.want(d.do(method, path, chatToken, "{}"), 403, "can only call")
	}
}

func TestCallOnlyTokensAreInASecondDocument(t *testing.T) {
	t.Parallel()
	const full, chat = "- {token: " + acmeToken + ", tenant: a}\n", "- {token: " + chatToken + ", tenant: a"
	const text = full + "---\n" + chat + ", call_only: true}\n"
	tokens, err := DefaultConfig().with([]byte(text))
	if err != nil || len(tokens) != 2 || tokens[0].CallOnly || !tokens[1].CallOnly {
		t.Errorf("got %+v, %v", tokens, err)
	}

	var old []struct{ Token, Tenant string } // as releases up to 1a12ec2b read it
	dec := yaml.NewDecoder(strings.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&old); err != nil || len(old) != 1 || old[0].Token != acmeToken {
		t.Errorf("an older gateway reads %+v, %v", old, err)
	}
	if tokens, err := DefaultConfig().with([]byte(full + "---\n" + chat + "}\n")); err != nil || len(tokens) != 1 {
		t.Errorf("a second document that older gateways ignored: got %+v, %v", tokens, err)
	}

	for wrong, want := range map[string]string{
		full + chat + ", call_only: true}":                           `after a line "---"`,
		text + "- {token: " + otherToken + ", tenant: a}":            "all others before it",
		full + "---\n" + chat + ", call_only: true, operator: true}": "not both",
		full + "---\n" + chat + ", call_only: true, tennant: a}":     "tennant",
		chat + "}\n---\n" + chat + ", call_only: true}":              "each token once",
	} {
		if _, err := DefaultConfig().with([]byte(wrong)); !errors.Is(err, api.ErrInvalid) ||
			!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), chatToken) {
			t.Errorf("%s: got %v, want %q", wrong, err, want)
		}
	}

	cfg := DefaultConfig()
	cfg.Tokens = tokens
	limited, err1 := cfg.TokensHash()
	cfg.Tokens[1].CallOnly = false
	if unlimited, err2 := cfg.TokensHash(); limited == unlimited || err1 != nil || err2 != nil {
		t.Errorf("hashes %q and %q: %v, %v", limited, unlimited, err1, err2)
	}
}
