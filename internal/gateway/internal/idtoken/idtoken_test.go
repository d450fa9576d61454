package idtoken

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/rubato-faas/rubato/api"
)

const issuerURL = "https://idp.example"

// fixture is a verifier, its catalog, and an issuer in memory.
type fixture struct {
	*Verifier
	t       testing.TB
	issuer  *api.Resource
	keys    map[string]*ecdsa.PrivateKey
	handler http.Handler // nil: the issuer hangs
	fetches atomic.Int64 // of the discovery document
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, keys: map[string]*ecdsa.PrivateKey{}, issuer: &api.Resource{Name: "idp", Issuer: &api.Issuer{
		URL: issuerURL, Audience: "rubato",
		Rules: []api.ClaimRule{{Claims: map[string]string{"sub": "ci*"}, Tenant: "acme", Role: api.RoleDeploy}},
	}}}
	f.Verifier = New(f, slog.New(slog.DiscardHandler))
	f.transport = f
	f.publish("a")
	return f
}

func (f *fixture) Issuer(url, audience string) *api.Resource {
	if url != f.issuer.Issuer.URL || audience != f.issuer.Issuer.Audience {
		return nil
	}
	return f.issuer
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasPrefix(r.URL.String(), issuerURL+"/") {
		f.t.Errorf("a request to %s", r.URL)
	}
	if strings.HasPrefix(r.URL.Path, "/.well-known/") {
		f.fetches.Add(1)
	}
	if f.handler == nil {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, r)
	return w.Result(), nil
}

func (f *fixture) key(id string) *ecdsa.PrivateKey {
	if f.keys[id] == nil {
		f.keys[id], _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	return f.keys[id]
}

// publish replaces the issuer's keys.
func (f *fixture) publish(id string) {
	public := oidctest.PublicKey{PublicKey: f.key(id).Public(), KeyID: id, Algorithm: oidc.ES256}
	s := &oidctest.Server{PublicKeys: []oidctest.PublicKey{public}}
	s.SetIssuer(issuerURL)
	f.handler = s
}

// claims returns valid ones for 48 hours. more replaces some.
func (f *fixture) claims(more string) string {
	return fmt.Sprintf(`{"iss": %q, "aud": "rubato", "sub": "ci", "exp": %d %s}`, issuerURL,
		time.Now().Add(48*time.Hour).Unix(), more)
}

func (f *fixture) token(key, more string) string {
	return oidctest.SignIDToken(f.key(key), key, oidc.ES256, f.claims(more))
}

// want checks that a token fails with a text, or with "" that it is accepted.
func (f *fixture) want(token, text string) Grant {
	f.t.Helper()
	g, err := f.Verify(f.t.Context(), token, sha256.Sum256([]byte(token)))
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		f.t.Errorf("got %+v, %v; want %q", g, err, text)
	}
	return g
}

func (f *fixture) wantFetches(n int64) {
	f.t.Helper()
	if got := f.fetches.Load(); got != n {
		f.t.Errorf("%d fetches, want %d", got, n)
	}
}

func TestInvalidTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
		f.want(f.token("a", `, "iss": "https://other.example"`), "no issuer has the URL")
		f.want(f.token("a", `, "aud": "shop"`), `the audience "shop"`)
		f.want("e.!.x", "unknown bearer token")
		f.want(encode(`{"alg": "none"}`)+"."+encode(f.claims(""))+".", "signed with one of")
		f.want(encode(`{"alg": "HS256"}`)+"."+encode(f.claims(""))+".AAAA", "signed with one of")
		f.wantFetches(0)

		f.want(f.token("a", `, "aud": ["shop", "rubato"]`), "")
		f.want(oidctest.SignIDToken(f.key("a"), "", oidc.ES256, f.claims("")), "")
		f.want(oidctest.SignIDToken(f.key("b"), "a", oidc.ES256, f.claims("")), "signature")
		f.want(f.token("a", `, "exp": 1`), "expired at 1970")
		f.want(f.token("a", `, "nbf": 4000000000`), "not before")
		f.want(f.token("a", `, "sub": "someone"`), "no rule of issuer idp matches the ID token of someone")
		g := f.want(f.token("a", `, "sub": "ci\n\u001b`+strings.Repeat("x", 1000)+`"`), "")
		if !strings.HasPrefix(g.Credential, `oidc idp ci\n\x1bxx`) || len(g.Credential) > 200 {
			t.Errorf("credential %q", g.Credential)
		}

		short := f.token("a", fmt.Sprintf(`, "exp": %d`, time.Now().Add(time.Minute).Unix()))
		f.want(short, "")
		<-time.After(time.Minute + time.Second)
		f.want(short, "expired at")
		f.wantFetches(1)
	})
}

func TestDisabledRuleRejectsItsTokens(t *testing.T) {
	f := newFixture(t)
	rule := f.issuer.Issuer.Rules[0]
	rule.Tenant, rule.Disabled = "gone", true
	f.issuer.Issuer.Rules = append([]api.ClaimRule{rule}, f.issuer.Issuer.Rules...)
	f.want(f.token("a", ""), "its tenant gone was deleted")
}

func TestKnownTokenIsNotVerifiedAgain(t *testing.T) {
	f := newFixture(t)
	token := f.token("a", "")
	f.want(token, "")
	f.keySets.Purge()
	f.want(token, "")
	f.wantFetches(1)
}

func TestKeysRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		old := f.token("a", "")
		f.want(old, "")
		for range 3 {
			f.want(f.token("b", ""), `no key "b"`)
		}
		f.wantFetches(1)
		f.publish("b")
		<-time.After(fetchInterval)
		f.want(f.token("b", ""), "")
		f.wantFetches(2)

		// No token names the next key.
		f.publish("c")
		<-time.After(keysRefreshInterval - time.Second)
		last := f.token("b", "")
		f.want(last, "")
		<-time.After(verifiedMaxAge)
		f.want(last, `no key "b"`)
		f.want(old, `no key "a"`)
		f.wantFetches(3)
	})
}

func TestUnreachableIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		// burst returns how many of ten concurrent requests had to wait.
		burst := func(want string) int64 {
			var all sync.WaitGroup
			var waited atomic.Int64
			for range 10 {
				token, began := f.token("a", ""), time.Now()
				all.Go(func() {
					if f.want(token, want); time.Since(began) > 0 {
						waited.Add(1)
					}
				})
			}
			all.Wait()
			return waited.Load()
		}
		f.handler = nil
		burst("cannot fetch the keys")
		if n := burst("cannot fetch the keys"); n != 0 {
			t.Errorf("%d requests waited just after a failed fetch", n)
		}
		f.wantFetches(1)

		f.publish("a")
		<-time.After(fetchInterval)
		burst("")
		f.handler = nil
		<-time.After(keysMaxAge - time.Hour)
		if n := burst("") + burst(""); n != 1 {
			t.Errorf("%d requests waited although there are keys, want 1", n)
		}
		f.wantFetches(3)
		<-time.After(time.Hour)
		token := f.token("a", "")
		if _, err := f.Verify(t.Context(), token, sha256.Sum256([]byte(token))); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("with keys that are too old: %v", err)
		}
	})
}

// The fixture fails the test for a request that leaves the issuer.
func TestBadDocuments(t *testing.T) {
	discovery := func(keys string) string { return fmt.Sprintf(`{"issuer": %q, "jwks_uri": %q}`, issuerURL, keys) }
	good := discovery(issuerURL + "/keys")
	for _, c := range []struct{ discovery, keys, want string }{
		{"redirect", "", "redirects are not followed"},
		{discovery("http://idp.example/keys"), "", "want an https URL"},
		{discovery("https://localhost/keys"), "", "want an https URL"},
		{`{"issuer": "https://other.example"}`, "", "did not match"},
		{strings.Repeat(" ", maxDocumentBytes) + good, "", "too large"},
		{good, `{"keys": [{"kty": "RSA", "use": "enc"}]}`, "no usable signing key"},
		{good, `{"keys": [{"kty": "RSA", "kid": "a"}]}`, `key "a" is unusable`},
		{good, `{"keys": [{"kty": "oct", "k": "AAAA"}, 7]}`, "not a public key"},
		{good, "<html>", "invalid character"},
		{good, `{"keys": [` + strings.Repeat("{},", maxKeys) + `{}]}`, "101 keys"},
	} {
		f := newFixture(t)
		f.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case c.discovery == "redirect":
				http.Redirect(w, r, "https://other.example", http.StatusFound)
			case r.URL.Path == "/keys":
				fmt.Fprint(w, c.keys)
			default:
				fmt.Fprint(w, c.discovery)
			}
		})
		if got := f.Probe(t.Context(), issuerURL); len(got) == 0 || !strings.Contains(got[0], c.want) {
			t.Errorf("%.80s: got %v, want %q", c.discovery, got, c.want)
		}
	}
}

func TestRules(t *testing.T) {
	c, err := parseClaims([]byte(`{"repo": "acme/shop", "id": 9007199254740993, "admin": true, "groups": ["a", "b"],
		"kubernetes.io": {"pod": {"name": "web"}}, "https://x.example/role": "dev", "none": null,
		"email": "eve@acme.example", "email_verified": false}`))
	if err != nil {
		t.Fatal(err)
	}
	for claims, want := range map[string]bool{
		"repo=acme/shop": true, "repo=acme/sho": false, "repo=Acme/shop": false, "repo=acme/*": true, "repo=*/shop": true,
		"repo=acme/s*/shop": false, "id=9007199254740993": true, "id=9007199254740992": false, "admin=true": true,
		"groups=b": true, "groups=c": false, "kubernetes.io.pod.name=web": true, "kubernetes.io=map*": false,
		"https://x.example/role=dev": true, "none=<nil>": false, "missing=<nil>": false, "email=*@acme.example": false,
		"repo=acme/shop groups=a": true, "repo=acme/shop groups=c": false, "": false,
	} {
		rule := api.ClaimRule{Claims: map[string]string{}}
		for claim := range strings.FieldsSeq(claims) {
			name, value, _ := strings.Cut(claim, "=")
			rule.Claims[name] = value
		}
		rules := []api.ClaimRule{rule, rule}
		if got := c.firstMatch(&api.Issuer{Rules: rules}); (got != nil) != want || want && got != &rules[0] {
			t.Errorf("%s: got %v, want %v", claims, got, want)
		}
	}
}

func TestUnverifiedEmailMatchesNothing(t *testing.T) {
	f := newFixture(t)
	f.issuer.Issuer.Rules[0].Claims = map[string]string{"email": "*@acme.example"}
	for more, want := range map[string]string{
		``: "", `, "xms_edov": true`: "", `, "xms_edov": "1"`: "", `, "xms_edov": false`: "no rule",
		`, "xms_edov": "0"`: "no rule", `, "xms_edov": false, "email_verified": true`: "no rule",
		`, "xms_edov": true, "email_verified": false`: "no rule",
	} {
		f.want(f.token("a", `, "email": "eve@acme.example"`+more), want)
	}
}

func TestKeyWithFlawedExtrasIsUsed(t *testing.T) {
	f := newFixture(t)
	var log strings.Builder
	f.log = slog.New(slog.NewTextHandler(&log, nil))
	point, err := f.key("a").PublicKey.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	discovery, padded := f.handler, base64.StdEncoding.EncodeToString
	f.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/keys" {
			discovery.ServeHTTP(w, r)
			return
		}
		fmt.Fprintf(w, `{"keys": [{"kid": "b", "kty": "new"}, {"kid": "a", "kty": "EC", "crv": "P-256", "x": %q, "y": %q,
			"x5c": ["AAAA"], "x5t": "?", "x5t#S256": "?", "x5u": ":"}]}`, padded(point[1:33]), padded(point[33:]))
	})
	f.want(f.token("a", ""), "")
	f.want(f.token("b", ""), "log has the reason")
	if !strings.Contains(log.String(), `key \"b\" is unusable`) {
		t.Errorf("log: %s", &log)
	}
}

func TestRisks(t *testing.T) {
	const github, gitlab = "https://token.actions.githubusercontent.com", "https://gitlab.com"
	const entra, open = "https://login.microsoftonline.com/1/v2.0", "anybody's repository"
	for _, c := range []struct{ url, claims, want string }{
		{entra, "email=*@acme.example", "xms_edov=true"},
		{"https://sts.windows.net/1/", "email=a@acme.example xms_edov=false", "xms_edov=true"},
		{entra, "email=*@acme.example xms_edov=true", ""},
		{entra, "groups=1", ""},
		{issuerURL, "email=*@acme.example", ""},
		{github, "ref=refs/heads/main actor=ann", open},
		{github, "repository=acme*", open},
		{github, "repository=*/shop", open},
		{github, "sub=repo:*:ref:refs/heads/main", open},
		{github, "sub=*:environment:live", open},
		{github, "job_workflow_ref=acme/ci/*", open},
		{github, "repository=acme/* ref=refs/heads/main", ""},
		{github, "repository_owner_id=7", ""},
		{github, "sub=repo:acme/*", ""},
		{github, "sub=repository_owner_id:7:*", ""},
		{gitlab, "namespace_path=acme*", open},
		{gitlab, "sub=project_path:acme/*", ""},
		{issuerURL, "ref=main", open},
		{issuerURL, "ref=main organization=acme", ""},
		{issuerURL, "sub=ci*", ""},
	} {
		patterns := map[string]string{}
		for claim := range strings.FieldsSeq(c.claims) {
			name, value, _ := strings.Cut(claim, "=")
			patterns[name] = value
		}
		rules := []api.ClaimRule{{Claims: patterns, Disabled: true}, {Claims: patterns}}
		got := strings.Join(Risks(&api.Issuer{URL: c.url, Rules: rules}), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) || strings.Contains(got, "rule 1") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestCheckIssuer(t *testing.T) {
	for _, c := range []struct {
		url, pattern string
		ok           bool
	}{
		{"https://idp.example/realms/a", "a*", true}, {"http://127.0.0.1:5556", "a", true}, {"http://[::1]", "a", true},
		{"http://idp.example", "a", false}, {"http://localhost.idp.example", "a", false}, {"idp.example", "a", false},
		{"https://user:secret@idp.example", "a", false}, {"https://idp.example?a", "a", false},
		{issuerURL, "*", false}, {issuerURL, "*a*", false}, {issuerURL, "", false}, {issuerURL, "a\x1b", false},
	} {
		rules := []api.ClaimRule{{Claims: map[string]string{"sub": c.pattern}}}
		if err := CheckIssuer(&api.Issuer{URL: c.url, Audience: "a", Rules: rules}); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func FuzzVerify(f *testing.F) {
	f.Add(`{"alg": "ES256", "kid": "a"}`, fmt.Sprintf(`{"iss": %q, "aud": "rubato", "sub": "ci", "exp": 4e9}`, issuerURL))
	f.Fuzz(func(t *testing.T, header, payload string) {
		encode := base64.RawURLEncoding.EncodeToString
		token := encode([]byte(header)) + "." + encode([]byte(payload)) + "." + encode(make([]byte, 64))
		if g, err := newFixture(t).Verify(t.Context(), token, sha256.Sum256([]byte(token))); err == nil {
			t.Errorf("a token without a valid signature is %+v", g)
		}
	})
}
