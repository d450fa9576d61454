package lambda

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

func TestSignaturesOfCatalogTokens(t *testing.T) {
	t.Parallel()
	const operator = "operator-token-0123456789"
	d, hub := newFixture(t, "on"), keyring.Generate()
	ring, noKey := hub, error(nil)
	d.cfg.Tokens = append(d.cfg.Tokens, gateway.Token{Token: operator, Tenant: "ops", Operator: true})
	d.deps.HubKey = func() (keyring.Ring, error) { return ring, noKey }
	d.h = Handler(manage.Register(d.gateway(), d.manage))
	var token struct {
		ID, Token string
		Key       string `json:"access_key"`
		Secret    string `json:"secret_key"`
	}
	w := d.do("POST", "/v1/tokens", operator, `{"name": "tf", "tenant": "acme", "role": "read", "aws": true}`)
	if err := json.Unmarshal(w.Body.Bytes(), &token); err != nil || w.Code != 201 {
		t.Fatalf("%d %s, %v", w.Code, w.Body, err)
	}
	invoke := func(key, secret, want string) {
		t.Helper()
		_, err := d.sdk(key, secret).Invoke(t.Context(), &sdk.InvokeInput{FunctionName: aws.String("f")})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	invoke(token.Key, token.Secret, "")
	invoke(token.Key, token.Token, "InvalidSignatureException")
	invoke(token.ID, token.Secret, "UnrecognizedClientException")
	_, err := d.sdk(token.Key, token.Secret).DeleteFunction(t.Context(),
		&sdk.DeleteFunctionInput{FunctionName: aws.String("f")})
	if err == nil || !strings.Contains(err.Error(), "AccessDeniedException") {
		t.Errorf("a reader deletes: %v", err)
	}

	ring = keyring.Generate()
	invoke(token.Key, token.Secret, "needs the key "+hub[0].ID)
	ring = ring.With(hub)
	invoke(token.Key, token.Secret, "")
	noKey = fmt.Errorf("%w: this is a site", api.ErrInvalid)
	invoke(token.Key, token.Secret, "needs the hub key, but this is a site")
	d.want(d.do("POST", "/2015-03-31/functions/f/invocations", token.Token, ""), 200, "result")

	noKey = nil
	d.want(d.do("DELETE", "/v1/tokens/"+token.ID, operator, ""), 200, "revoked")
	invoke(token.Key, token.Secret, "was revoked")
}
