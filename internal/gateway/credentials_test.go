package gateway

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
)

var testRing = keyring.Generate()

func testHubKey() (keyring.Ring, error) { return testRing, nil }

func responseAs[T any](d *fixture, w *httptest.ResponseRecorder, status int) (v T) {
	d.t.Helper()
	d.want(w, status, "")
	if err := json.Unmarshal(w.Body.Bytes(), &v); err != nil {
		d.t.Fatal(err)
	}
	return v
}

// createToken creates one of acme. more has further fields of the request.
func (d *fixture) createToken(role api.Role, more string) client.Token {
	d.t.Helper()
	body := fmt.Sprintf(`{"name": "ci", "tenant": "acme", "role": %q %s}`, role, more)
	return responseAs[client.Token](d, d.do("POST", "/v1/tokens", opToken, body), 201)
}

// credentialOf returns Identity.Credential for a bearer token.
func credentialOf(t *testing.T, g *Gateway, token string) string {
	t.Helper()
	who, err := g.Auth.checkToken(t.Context(), token)
	if err != nil {
		t.Fatal(err)
	}
	return who.Credential
}

func TestTokenWorksUntilItIsRevoked(t *testing.T) {
	t.Parallel()
	d := newModelFixture(t, "on")
	g := d.serve(t, d.deps())
	token := d.createToken(api.RoleDeploy, `, "aws": true`)
	d.callModel(chatPath, token.Token, hello)
	d.z.Respond = gatewaytest.OK
	uses := func(status int, part string) {
		t.Helper()
		d.want(d.do("POST", invokeF, token.Token, ""), status, part)
		d.want(d.do("GET", "/function/f", token.Token, ""), status, part)
		if w := d.do("GET", "/v1/models", "", "", "X-Api-Key: "+token.Token); w.Code != status {
			t.Errorf("X-Api-Key: %d %s, want %d", w.Code, w.Body, status)
		}
	}
	uses(200, "result")
	if got := credentialOf(t, g, token.Token) + ", " + credentialOf(t, g, acmeToken); got !=
		"token ci ("+token.ID+"), file token of acme" {
		t.Errorf("credentials: %s", got)
	}

	stored, _ := json.Marshal(d.access.Resources(api.KindToken, ""))
	seen := string(stored) + d.do("GET", "/v1/tokens", opToken, "").Body.String()
	if strings.Contains(seen, token.Token) || strings.Contains(seen, token.SecretKey) {
		t.Errorf("a secret is stored or listed: %s", seen)
	}
	for _, other := range []string{token.SecretKey, token.AccessKey, token.ID} {
		d.want(d.do("POST", invokeF, other, ""), 401, "unknown bearer token")
	}

	first := responseAs[client.Token](d, d.do("DELETE", "/v1/tokens/"+token.ID, opToken, ""), 200)
	uses(401, "was revoked at")
	again := responseAs[client.Token](d, d.do("DELETE", "/v1/tokens/"+token.ID, opToken, ""), 200)
	if first.State != "revoked" || first.Revision <= token.Revision || again.Revision != first.Revision {
		t.Errorf("revoked: %+v; again: %+v", first, again)
	}
}

func TestTokenExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFixture(t, "on")
		token := d.createToken(api.RoleCall, `, "lifetime_ms": 3600000`)
		<-time.After(time.Hour - time.Millisecond)
		d.want(d.do("GET", "/v1/identity", token.Token, ""), 200, `"call_only":true`)
		<-time.After(time.Millisecond)
		d.want(d.do("GET", "/v1/identity", token.Token, ""), 401, token.ID+" expired at 2000-01-01T01:00:00Z")
		d.want(d.do("GET", "/v1/tokens", opToken, ""), 200, `{"tokens":[]}`)
		d.want(d.do("GET", "/v1/tokens?all=true", opToken, ""), 200, `"state":"expired"`)
	})
}

func TestOnlyFileTokensWorkWithoutCatalog(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	d.z.ReadyErr = fmt.Errorf("%w: no catalog", api.ErrUnavailable)
	d.want(d.do("GET", "/v1/identity", NewToken(), ""), 503, "no catalog")
	d.want(d.do("GET", "/v1/identity", "", ""), 401, "Bearer")
	d.want(d.do("GET", "/v1/identity", acmeToken, ""), 200, "acme")
	d.want(d.do("GET", "/v1/models", "unused", "", "X-Api-Key: "+acmeToken), 200, "list")
}

func TestGatewayNeedsNoTokensFile(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	token := d.createToken(api.RoleOperator, "")
	d.cfg = DefaultConfig()
	d.rewire(t)
	d.want(d.do("GET", "/v1/tokens", token.Token, ""), 200, token.ID)
	d.want(d.do("GET", "/v1/tokens", opToken, ""), 401, "unknown")
}

func TestRoles(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	g := d.serve(t, d.deps())
	tokens := map[api.Role]string{}
	roles := []api.Role{api.RoleCall, api.RoleRead, api.RoleDeploy, api.RoleOperator}
	for _, role := range roles {
		tokens[role] = d.createToken(role, "").Token
	}
	// needs checks that lower roles are rejected.
	needs := func(get, others api.Role) func(string) {
		return func(pattern string) {
			method, path, _ := strings.Cut(regexp.MustCompile(`\{.*?\}`).ReplaceAllString(pattern, "f"), " ")
			least := others
			if method == "GET" {
				least = get
			}
			for _, role := range roles[:slices.Index(roles, least)] {
				d.want(d.do(method, path, tokens[role], "{}"), 403, "")
			}
		}
	}
	for pattern, route := range g.routes {
		who := route.Audience
		switch who {
		case ForTenants:
			needs(api.RoleRead, api.RoleDeploy)(pattern)
		case ForOperators:
			needs(api.RoleOperator, api.RoleOperator)(pattern)
		case ForModels, ForCallers:
		}
	}
	for i, allowed := range [][2]string{
		{"POST", invokeF}, {"GET", "/v1/functions"}, {"PUT", "/v1/objects/a"}, {"GET", "/v1/tokens"},
	} {
		for _, role := range roles[i:] {
			if w := d.do(allowed[0], allowed[1], tokens[role], "x"); w.Code >= 300 {
				t.Errorf("%s, %v: %d %s", role, allowed, w.Code, w.Body)
			}
		}
	}
}

func TestMonitorOnlyReadsTheClustersState(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	g := d.serve(t, d.deps())
	token := d.createToken(api.RoleMonitor, "").Token
	denied := []string{
		"GET /function/f", "POST /async-function/f", "GET /2015-03-31/functions", "POST /2015-03-31/functions/f/invocations",
		"GET /v1/tenants/acme/as/nodes",
	}
	for pattern := range g.routes {
		if !slices.Contains(monitorRoutes, pattern) {
			denied = append(denied, regexp.MustCompile(`\{.*?\}`).ReplaceAllString(pattern, "f"))
		}
	}
	for _, request := range denied {
		method, path, _ := strings.Cut(request, " ")
		if w := d.do(method, path, token, "{}"); w.Code != 403 {
			t.Errorf("%s: %d %s", request, w.Code, w.Body)
		}
	}
	for _, pattern := range monitorRoutes {
		if _, exists := g.routes[pattern]; !exists {
			t.Errorf("no route %s", pattern)
		}
	}
	d.want(d.do("GET", "/v1/metrics", token, ""), 200, "")
}

func TestReaderSeesNoCredentials(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	f := api.Function{Tenant: "acme", Name: "f", Version: 1, Env: map[string]string{"KEY": "hunter2"}}
	d.z.Deployed["acme/f"], d.z.Versions["acme/f"] = f, api.Published{Versions: []api.Function{f}}
	reader := d.createToken(api.RoleRead, "").Token
	const lambda = "/2015-03-31/functions"
	for _, path := range []string{
		"/v1/functions", "/v1/functions/f", "/v1/functions/f/versions", lambda, lambda + "?FunctionVersion=ALL",
		lambda + "/f", lambda + "/f:1", lambda + "/f/configuration", lambda + "/f/versions",
	} {
		w := d.do("GET", path, reader, "")
		if d.want(w, 200, `"KEY":"***"`); strings.Contains(w.Body.String(), "hunter2") {
			t.Errorf("%s: %s", path, w.Body)
		}
		d.want(d.do("GET", path, acmeToken, ""), 200, "hunter2")
	}
	d.want(d.do("GET", "/v1/dead-letters/a/payload", reader, ""), 403, "role deploy")
	d.want(d.do("GET", "/v1/queue?after=x", reader, ""), 400, "value of next")
	d.want(d.do("DELETE", "/v1/queue?function=f", reader, ""), 403, "read")
	if w := d.do("DELETE", lambda+"/f", reader, ""); w.Code != 403 {
		t.Errorf("a reader deletes through the Lambda API: %d %s", w.Code, w.Body)
	}
}

func TestBadTokenRequests(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	for _, state := range []api.TenantState{api.TenantSuspended, api.TenantDeleting, api.TenantDeleted} {
		if err := d.access.SetAccount(string(state), api.Account{State: state}); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		fields string
		status int
		part   string
	}{
		{`"tenant": "suspended"`, 201, ""},
		{`"tenant": "other"`, 201, ""},   // has a file token
		{`"tenant": "default"`, 201, ""}, // has a function
		{`"tenant": "acmee"`, 404, "rubato tenant create acmee"},
		{`"tenant": "deleting"`, 400, "is being deleted"},
		{`"tenant": "deleted"`, 404, "is deleted"},
		{`"tenant": ""`, 400, "tenant"},
		{`"role": "admin"`, 400, "want call, read"},
		{`"name": "a b"`, 400, "letters"},
		{`"name": "0123456789abcdef"`, 400, "looks like"},
		{`"lifetime_ms": -1`, 400, "lifetime_ms"},
		{`"lifetime_ms": 9223372036854775807`, 400, "lifetime_ms"},
	} {
		body := `{"name": "ci", "tenant": "acme", "role": "call", ` + c.fields + "}"
		d.want(d.do("POST", "/v1/tokens", opToken, body), c.status, c.part)
	}
	d.want(d.do("DELETE", "/v1/tokens/0123456789abcdef", opToken, ""), 404, "no token")
	d.want(d.do("DELETE", "/v1/tokens/ci", opToken, ""), 400, "ID")
	d.want(d.do("GET", "/v1/tokens?limit=0", opToken, ""), 400, "limit")
}

func TestTokensAreListedInPages(t *testing.T) {
	t.Parallel()
	d := newFixture(t, "on")
	var want, got []string
	for range 4 {
		want = append(want, d.createToken(api.RoleCall, "").ID)
	}
	d.createToken(api.RoleCall, `, "tenant": "other"`)
	d.createToken(api.RoleCall, `, "name": "alice"`)
	type tokenPage struct {
		Tokens []client.Token
		Next   string
	}
	for next, pages := "", 0; pages == 0 || next != ""; pages++ {
		p := responseAs[tokenPage](d, d.do("GET", "/v1/tokens?tenant=acme&name=ci&limit=2&after="+next, opToken, ""), 200)
		if next = p.Next; len(p.Tokens) != 2 || pages > 1 {
			t.Fatalf("page %d: %+v", pages, p)
		}
		got = append(got, p.Tokens[0].ID, p.Tokens[1].ID)
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// testIssuer is an OpenID Connect provider on loopback.
type testIssuer struct {
	url string
	key *ecdsa.PrivateKey
}

func newTestIssuer(t testing.TB) *testIssuer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public := oidctest.PublicKey{PublicKey: key.Public(), KeyID: "k", Algorithm: oidc.ES256}
	provider := &oidctest.Server{PublicKeys: []oidctest.PublicKey{public}}
	server := httptest.NewServer(provider)
	t.Cleanup(server.Close)
	provider.SetIssuer(server.URL)
	return &testIssuer{server.URL, key}
}

func (i *testIssuer) token(audience, subject string) string {
	return oidctest.SignIDToken(i.key, "k", oidc.ES256, fmt.Sprintf(`{"iss": %q, "aud": %q, "sub": %q, "exp": %d}`,
		i.url, audience, subject, time.Now().Add(time.Hour).Unix()))
}

// settings returns an issuer's, with one rule.
func (i *testIssuer) settings(tenant string, role api.Role) string {
	return fmt.Sprintf(`{"url": %q, "audience": "rubato",
		"rules": [{"claims": {"sub": "ci"}, "tenant": %q, "role": %q}]}`, i.url, tenant, role)
}

func TestIDTokensFollowTheirIssuer(t *testing.T) {
	t.Parallel()
	d, issuer := newFixture(t, "on"), newTestIssuer(t)
	g, token := d.serve(t, d.deps()), issuer.token("rubato", "ci")
	put := func(name, body string) *httptest.ResponseRecorder {
		return d.do("PUT", "/v1/issuers/"+name, opToken, body)
	}
	d.want(d.do("POST", invokeF, token, ""), 401, "no issuer has the URL")
	if v := responseAs[client.Issuer](d, put("idp", issuer.settings("acme", api.RoleDeploy)), 200); len(v.Warnings) > 0 {
		t.Errorf("warnings: %q", v.Warnings)
	}
	d.want(d.do("POST", invokeF, token, ""), 200, "result")
	if got := credentialOf(t, g, token); got != "oidc idp ci" {
		t.Errorf("credential %q", got)
	}
	d.want(d.do("POST", invokeF, issuer.token("rubato", "stranger"), ""), 403, "no rule of issuer idp")
	d.want(put("idp", issuer.settings("other", api.RoleRead)), 200, "")
	d.want(d.do("GET", "/v1/identity", token, ""), 200, `"other","operator":false,"call_only":false,"read_only":true`)

	d.want(put("second", issuer.settings("acme", api.RoleCall)), 409, "issuer idp has this URL")
	d.want(put("idp", issuer.settings("acmee", api.RoleCall)), 404, "no tenant acmee")
	d.want(put("idp", strings.Replace(issuer.settings("acme", api.RoleCall), "http:", "ftp:", 1)), 400, "https")
	anyRepository := strings.Replace(issuer.settings("acme", api.RoleCall), `"sub"`, `"ref"`, 1)
	d.want(put("idp", anyRepository), 200, "anybody's repository")
	slash := &testIssuer{url: issuer.url + "/", key: issuer.key}
	d.want(put("slash", slash.settings("acme", api.RoleCall)), 200, "cannot fetch the issuer's keys")
	d.want(d.do("POST", invokeF, slash.token("rubato", "ci"), ""), 503, "keys of issuer slash")

	for _, name := range []string{"slash", "idp", "idp"} {
		d.want(d.do("DELETE", "/v1/issuers/"+name, opToken, ""), 200, `"revision"`)
	}
	d.want(d.do("POST", invokeF, token, ""), 401, "no issuer has the URL")
	d.want(d.do("GET", "/v1/issuers", opToken, ""), 200, "[]")
	d.want(d.do("DELETE", "/v1/issuers/none", opToken, ""), 404, "no issuer")
	d.want(put("idp", issuer.settings("acme", api.RoleCall)), 200, "")
	d.want(d.do("POST", invokeF, token, ""), 200, "result")
}

// A public function may check tokens of its own. It gets none that is meant for a gateway, valid or not.
func TestPublicFunctionsGetNoTokensOfTheGateway(t *testing.T) {
	t.Parallel()
	d, issuer := newFixture(t, "on"), newTestIssuer(t)
	f := api.Function{Tenant: "other", Name: "f", Version: 1,
		HTTP: &api.HTTP{Public: true}}
	d.z.Deployed["other/f"] = f
	d.want(d.do("PUT", "/v1/issuers/idp", opToken, issuer.settings("acme", api.RoleCall)), 200, "")
	revoked := d.createToken(api.RoleCall, "")
	d.want(d.do("DELETE", "/v1/tokens/"+revoked.ID, opToken, ""), 200, "")
	for token, want := range map[string]bool{
		d.createToken(api.RoleCall, "").Token: false, revoked.Token: false, NewToken(): false,
		issuer.token("rubato", "ci"): false, issuer.token("rubato", "stranger"): false,
		issuer.token("shop", "ci"): true, "a-token-of-the-shop": true,
	} {
		d.want(d.do("GET", "/function/f.other", token, ""), 200, "result")
		if got := strings.Contains(string(d.z.Seen[len(d.z.Seen)-1].Payload), token); got != want {
			t.Errorf("the function got %s: %v, want %v", token, got, want)
		}
	}
}
