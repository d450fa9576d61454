package gateway

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func signedToken(claims, signature string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"ES256"}`)) + "." + encode([]byte(claims)) + "." + encode([]byte(signature))
}

// identified returns the key and the fingerprint of a request with one header.
func identified(name, value string) (key, same string) {
	r := httptest.NewRequest(http.MethodPost, "/checkout", nil)
	r.Header.Set(name, value)
	inv := &api.Invocation{IdemKey: "order"}
	new(urlRequest).identify(r, inv, nil)
	return inv.IdemKey, inv.Same
}

func TestKeyBelongsToTheUserOfAJWT(t *testing.T) {
	const ada = `{"iss":"shop","sub":"ada","iat":1}`
	for name, c := range map[string]struct {
		header, form         string
		first, second        string // claims
		sameKey, sameRequest bool
	}{
		"refreshed":         {"Authorization", "Bearer JWT", ada, `{"sub":"ada","iss":"shop","sid":2}`, true, false},
		"refreshed cookie":  {"Cookie", "theme=dark; session=JWT; a=b", ada, `{"iss":"shop","sub":"ada"}`, true, false},
		"another user":      {"X-Goog-IAP-JWT-Assertion", "JWT", ada, `{"iss":"shop","sub":"bob"}`, false, false},
		"another issuer":    {"Authorization", "Bearer JWT", ada, `{"iss":"bank","sub":"ada"}`, false, false},
		"unknown header":    {"X-Amzn-Oidc-Data", "JWT==", ada, `{"iss":"shop","sub":"bob"}`, false, false},
		"no subject":        {"X-Jwt", "JWT", `{"user_id":1}`, `{"user_id":2}`, false, false},
		"no subject, newer": {"Authorization", "Bearer JWT", `{"user_id":1,"exp":1}`, `{"user_id":1,"exp":2}`, true, false},
		"proof":             {"DPoP", "JWT", `{"htm":"POST","jti":"1"}`, `{"htm":"POST","jti":"2"}`, true, true},
		"webhook":           {"Upstash-Signature", "JWT", `{"sub":"url","iat":1}`, `{"sub":"url","iat":2}`, true, true},
		"no JSON":           {"Authorization", "Bearer JWT", `{"a`, `{"b`, false, true},
	} {
		value := func(claims, signature string) string {
			return strings.Replace(c.form, "JWT", signedToken(claims, signature), 1)
		}
		key, request := identified(c.header, value(c.first, "first"))
		otherKey, otherRequest := identified(c.header, value(c.second, "second"))
		if (key == otherKey) != c.sameKey || (request == otherRequest) != c.sameRequest {
			t.Errorf("%s: same key %v, same request %v", name, key == otherKey, request == otherRequest)
		}
	}
}

// Whatever else a header holds, a retry with the same token is the same call, and another user's is not.
func FuzzCallerTokens(f *testing.F) {
	f.Add("Bearer ", `"ada"`)
	f.Add("a=eyJ.eyJ.; b=", `7`)
	f.Fuzz(func(t *testing.T, prefix, subject string) {
		value := prefix + " " + signedToken(`{"sub":`+subject+`}`, "signature")
		key, request := identified("Authorization", value)
		keyAgain, requestAgain := identified("Authorization", value)
		otherKey, otherRequest := identified("Authorization", prefix+" "+signedToken(`{"sub":"bob"}`, "forged"))
		if key != keyAgain || request != requestAgain || key == otherKey && request == otherRequest {
			t.Errorf("%q: the keys are %s, %s and %s", value, key, keyAgain, otherKey)
		}
	})
}
