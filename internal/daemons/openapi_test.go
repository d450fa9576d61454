package daemons_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/report"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/openapitest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const (
	openAPIFile   = "../../docs/reference/openapi.yaml"
	tenantToken   = "tenant-token-0123456789"
	operatorToken = "operator-token-0123456789"
)

// Package gateway checks its own routes and types.
func TestOpenAPIHasHealthRoutesAndTypes(t *testing.T) {
	t.Parallel()
	spec := openapitest.Load(t, openAPIFile)
	var documented []string
	for _, op := range spec.Operations() {
		if op.Tags[0] == "Health" {
			documented = append(documented, op.Path)
		}
	}
	if slices.Sort(documented); !slices.Equal(documented, slices.Sorted(slices.Values(daemons.StatePaths))) {
		t.Errorf("documented %v, served %v", documented, daemons.StatePaths)
	}
	must(t, errors.Join(spec.CheckType("HealthReport", report.Report{}),
		spec.CheckType("Cluster", globald.Status{}, "replicas", "unix_ms", "tenants", "forgotten")))
}

// Every operation succeeds on a real cluster, and all responses match the document.
func TestOpenAPIMatchesResponses(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Schedulers, o.Coordinators = o.Zones[:1], 1, 1, 1
	o.Zone.Gateway.Tokens = []gateway.Token{
		{Token: tenantToken, Tenant: "acme"}, {Token: operatorToken, Tenant: "ops", Operator: true},
	}
	o.Zone.Store.Certificates = func(api.Certificates) (api.Certificates, error) { // test/layouts has the real store
		return api.Certificates{"cert.pem": "text"}, nil
	}
	o.Zone.Gateway.CustomDomains = map[string]string{"orders.example.org": "orders.acme"}
	o.Zone.Models.Tenant, o.Zone.Models.Callers = "ops", []string{"acme"}
	o.Attach = []daemons.Attachment{{URL: servertest.OpenAI(t, servertest.Model{Name: "llama"}).URL}}
	bus, err := natstest.StartBroker(ctx, t.TempDir())
	must(t, err)
	defer bus.Stop()
	o.Zone.Brokers = []broker.Config{
		{Name: "bus", Kind: broker.NATS, Addresses: []string{bus.Address}, Tenants: []string{"acme"}},
	}
	cl := startCluster(ctx, t, o)
	defer down(t, cl)
	c := &specClient{
		t: t, ctx: ctx, url: cl.GatewayURL("edge"), ops: openapitest.Load(t, openAPIFile).Operations(),
		succeeded: map[string]bool{},
	}
	c.deployments()
	c.do(200, "listPlatforms", "?zone=edge", "")
	c.secrets()
	c.tokens()
	c.objects()
	c.calls()
	c.deadLetters()
	c.groups()
	c.functionURLs()
	c.do(200, "putPrivate", "orders", "")
	c.do(200, "deletePrivate", "orders", "")
	c.do(204, "deleteEagerForwarding", "orders", "")
	c.do(204, "putEagerForwarding", "orders", "")
	c.do(204, "putAnywhere", "orders", "")
	c.do(204, "deleteAnywhere", "orders", "")
	c.do(200, "listEdgeZones", "", "")
	c.do(204, "deleteFinishAbandoned", "orders", "")
	c.do(204, "putFinishAbandoned", "orders", "")
	c.do(204, "deleteForwardFirstCalls", "orders", "")
	c.do(204, "putForwardFirstCalls", "orders", "")
	c.do(200, "listRemoteRecords", "shop", "")
	c.do(200, "restartFunction", "orders", "")
	c.do(200, "getIdentity", "", "")
	c.await("listAuditRecords", "?limit=1", `"action":"function.restart"`)
	c.await("getUsage", "?by=tenant", `"included":[{`)
	c.do(200, "getCertificates", "edge-s1", "")
	c.do(200, "renewCertificates", "edge-s1", `{"cert.pem": "text"}`)
	c.guides()
	c.operations()
	c.schedules()
	c.sources()
	c.deletions()
	c.models()
	_, err = cl.Leader("edge").Daemon.Catalog.Deployer().Commit(ctx,
		catalog.Command{Kind: catalog.PutZone, Zone: &catalog.Zone{Name: "lost"}})
	must(t, err)
	c.tenants()
	for id := range c.ops {
		if !c.succeeded[id] {
			t.Errorf("this test has no successful request for the operation %s", id)
		}
	}
}

// specClient sends requests that it builds from the document, and checks the responses against it.
type specClient struct {
	t         *testing.T
	ctx       context.Context
	url       string
	ops       map[string]*openapitest.Operation
	succeeded map[string]bool
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// do sends a request and returns the response's headers and body. target has the values of the path parameters,
// separated by spaces, and then the query. headers alternates names and values.
func (c *specClient) do(status int, id, target, body string, headers ...string) (http.Header, string) {
	c.t.Helper()
	op := c.ops[id]
	if op == nil {
		c.t.Fatalf("no operation %s", id)
	}
	arguments, query, _ := strings.Cut(target, "?")
	values := strings.Fields(arguments)
	path := pathParameter.ReplaceAllStringFunc(op.Path, func(string) (v string) {
		v, values = values[0], values[1:]
		return v
	})
	req, err := http.NewRequestWithContext(c.ctx, op.Method, c.url+path+"?"+query, strings.NewReader(body))
	must(c.t, err)
	req.Header.Set("Authorization", "Bearer "+tenantToken)
	if op.ForOperators() {
		req.Header.Set("Authorization", "Bearer "+operatorToken)
	}
	for h := range slices.Chunk(headers, 2) {
		req.Header.Set(h[0], h[1])
	}
	resp, err := http.DefaultClient.Do(req)
	must(c.t, err)
	got, err := io.ReadAll(resp.Body)
	must(c.t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != status {
		c.t.Errorf("%s %s: status %d, want %d: %s", id, target, resp.StatusCode, status, got)
	}
	if err = op.CheckResponse(resp, got); resp.StatusCode < http.StatusMultipleChoices {
		c.succeeded[id], err = true, errors.Join(err, op.CheckRequest(req, []byte(body)))
	}
	if err != nil {
		c.t.Errorf("%s %s: status %d: %v", id, target, resp.StatusCode, err)
	}
	return resp.Header, string(got)
}

// await repeats a GET until its response contains text.
func (c *specClient) await(id, target, text string) {
	c.t.Helper()
	polltest.Until(c.t, id+" returns "+text, func() bool {
		_, body := c.do(200, id, target, "")
		return strings.Contains(body, text) || c.t.Failed()
	})
}

func (c *specClient) script(example string) []byte {
	spec, err := functions.Find(example)
	must(c.t, err)
	return spec.Script()
}

func (c *specClient) deployments() {
	for name, settings := range map[string]string{
		"sleep":     `"env": {"A": "b"}, "objective_deadline_ms": 1000`,
		"wordcount": `"owner_tags": {"team": "books"}`,
		"orders":    `"http": {"public": true, "origins": ["https://www.example.org"]}`,
	} {
		code := c.script(name)
		digest := fmt.Sprintf("%x", sha256.Sum256(code))
		c.do(404, "headArtifact", digest, "")
		c.do(400, "putArtifact", digest, "other content")
		c.do(201, "putArtifact", digest, string(code))
		c.do(200, "putArtifact", digest, string(code))
		c.do(200, "headArtifact", digest, "")
		c.do(200, "getArtifact", digest, "")
		c.do(200, "deployFunction", name+"?check=true",
			fmt.Sprintf(`{"runtime": "process", "artifact": %q, %s}`, digest, settings), "Idempotency-Key", name)
	}
	c.do(200, "deployFunction", "sleep?keep=true", `{"memory_mb": 64, "env": null}`)
	c.do(400, "deployFunction", "sleep?keep=true", `{"unknown": 1}`)
	c.do(502, "deployFunction", "sleep?keep=true&check=true", `{"env": {"START_MS": "never"}}`)
	c.do(200, "publishVersion", "sleep", `{"version": 1}`)
	c.do(404, "publishVersion", "sleep", `{"version": 9}`)
	c.do(200, "putAlias", "sleep live", `{"version": 1, "other": 2, "other_permille": 100}`)
	c.do(409, "unpublishVersion", "sleep 1", "")
	c.do(200, "deployFunction", "orders?keep=true&max_running=3", `{}`)
	if _, body := c.do(200, "getFunction", "orders", ""); !strings.Contains(body, `"max_running":3`) {
		c.t.Errorf("the deployment did not set the limit: %s", body)
	}
	c.do(400, "deployFunction", "orders?keep=true&max_running=-1", `{}`)
	c.do(400, "putMaxRunning", "orders", `{}`)
	c.do(200, "putMaxRunning", "orders", `{"max_running": 0}`)
	c.do(200, "getMaxRunning", "orders", "")
	c.do(204, "deleteMaxRunning", "orders", "")
	c.do(200, "listAliases", "sleep", "")
	c.do(200, "listVersions", "sleep", "")
	c.do(200, "getFunction", "sleep", "")
	c.do(404, "getFunction", "missing", "")
	c.do(200, "listFunctions", "", "")
	c.do(200, "listFunctions", "?all=1", "", "Authorization", "Bearer "+operatorToken)
	c.do(403, "listFunctions", "?all=1", "")
	c.do(401, "listFunctions", "", "", "Authorization", "")
	c.do(202, "prewarm", "sleep", `{"count": 1}`)
}

func (c *specClient) groups() {
	_, body := c.do(202, "mapFunction", "sleep?then=sleep", `{"ms": 60000}`+"\n", "Content-Type", "application/jsonl")
	var group api.GroupStatus
	must(c.t, json.Unmarshal([]byte(body), &group))
	c.await("listQueue", "?function=sleep", group.ID)
	c.do(200, "getGroup", group.ID, "")
	c.do(200, "cancelGroup", group.ID, "")
	c.do(200, "cancelQueue", "?function=sleep", "")
	c.do(404, "cancelQueue", "?function=missing", "")
}

// tenants needs the zone "lost", which is registered and silent.
func (c *specClient) tenants() {
	c.do(201, "createTenant", "", `{"name": "shop", "limits": {"functions": 1}}`)
	c.do(409, "createTenant", "", `{"name": "shop"}`)
	c.do(200, "setTenantLimits", "shop", `{"zones": ["edge"]}`)
	c.do(200, "suspendTenant", "shop", "")
	c.do(200, "resumeTenant", "shop", "")
	c.do(200, "listAccounts", "", "")
	c.do(404, "getTenant", "missing", "")
	c.do(202, "deleteTenant", "shop", "")
	c.await("getTenant", "shop", `"lost"`)
	c.do(400, "forgetZone", "edge", "")
	c.do(200, "forgetZone", "lost", "")
}

func (c *specClient) tokens() {
	_, body := c.do(201, "createToken", "",
		`{"name": "ci", "tenant": "acme", "role": "read", "lifetime_ms": 3600000, "aws": true}`)
	var token struct{ ID, Token string }
	must(c.t, json.Unmarshal([]byte(body), &token))
	c.do(404, "createToken", "", `{"name": "ci", "tenant": "missing", "role": "read"}`)
	c.do(200, "getIdentity", "", "", "Authorization", "Bearer "+token.Token)
	c.do(200, "listTokens", "?tenant=acme", "")
	c.do(200, "revokeToken", token.ID, "")
	c.do(401, "getIdentity", "", "", "Authorization", "Bearer "+token.Token)

	issuer := `{"url": "` + c.url + `", "audience": "a", "rules": [{"claims": {"sub": "ci"}, "tenant": "acme", ` +
		`"role": "call"}]}`
	c.do(200, "setIssuer", "idp", issuer)
	c.do(409, "setIssuer", "second", issuer)
	account := strings.Repeat("A", 56)
	c.do(200, "setSite", "kiosk", `{"account": "`+account+`", "zones": ["kiosk"], "tenants": ["acme"]}`)
	c.do(200, "listSites", "", "")
	c.do(200, "revokeUsers", "", `{"site": "kiosk", "keys": ["`+account+`"]}`)
	c.do(200, "listMachines", "", "")
	c.do(200, "listIssuers", "", "")
	c.do(200, "removeIssuer", "idp", "")
}

func (c *specClient) secrets() {
	c.do(200, "setSecret", "db", "hunter2")
	c.do(400, "setSecret", "db", "a\x00")
	c.do(413, "setSecret", "db", strings.Repeat("x", 20_000))
	c.do(200, "deployFunction", "orders?keep=true", `{"secrets": {"PASSWORD": "db"}}`)
	c.do(200, "listSecrets", "", "")
	c.do(409, "deleteSecret", "db", "")
	c.do(200, "deployFunction", "orders?keep=true", `{"secrets": {"PASSWORD": ""}}`)
	c.do(200, "deployFunction", "orders?keep=true",
		`{"secrets": {"PASSWORD": "db"}, "rollout": {"waves": [{"zones": ["elsewhere"]}, {}]}}`)
	c.do(409, "deleteSecret", "db", "")
	c.do(409, "deployFunction", "orders?keep=true", `{}`)
	c.do(200, "getFunctionZones", "orders", "")
	_, rollouts := c.do(200, "listRollouts", "", "")
	candidate := regexp.MustCompile(`"candidate":\d+`).FindString(rollouts)
	c.do(412, "stepRollout", "orders", `{"action": "finish", `+candidate+"}")
	c.do(204, "stepRollout", "orders", `{"action": "abort", `+candidate+"}")
	c.do(204, "deleteSecret", "db", "")
	c.do(404, "deleteSecret", "db", "")
}

func (c *specClient) deadLetters() {
	c.do(400, "putAsyncPolicy", "wordcount", `{"retries": 21}`)
	c.do(200, "putAsyncPolicy", "wordcount", `{"retries": 1, "on_success": "later"}`)
	var ids []string
	for range 4 {
		c.do(202, "invoke", "wordcount", "", "X-Input", "books/a", "Prefer", "respond-async")
	}
	c.await("listDeadLetters", "?limit=3&function=later", `"next"`)
	_, page := c.do(200, "listDeadLetters", "?function=later", "")
	for _, m := range regexp.MustCompile(`"id": ?"(\w+)"`).FindAllStringSubmatch(page, -1) {
		ids = append(ids, m[1])
	}
	c.do(200, "getDeadLetter", ids[0], "")
	c.do(200, "getDeadLetterPayload", ids[0], "")
	c.do(200, "listDeadLettersOfZone", "edge?function=later", "")
	c.do(200, "getDeadLetterOfZone", "edge "+ids[2], "")
	c.do(200, "getDeadLetterPayloadOfZone", "edge "+ids[2], "")
	c.do(204, "deleteDeadLetterOfZone", "edge "+ids[2], "")
	c.do(404, "resendDeadLetter", ids[0], "")
	c.do(204, "deleteDeadLetter", ids[0], "")
	c.do(404, "deleteDeadLetter", ids[0], "")
	c.do(204, "deleteAsyncPolicy", "wordcount", "")
	c.do(200, "deployFunction", "later",
		fmt.Sprintf(`{"runtime": "process", "artifact": "%x"}`, sha256.Sum256(c.script("wordcount"))))
	c.do(202, "resendDeadLetter", ids[1], "")
	c.do(202, "resendDeadLetterOfZone", "edge "+ids[3], "")
	c.do(204, "deleteFunction", "later", "")
}

func (c *specClient) objects() {
	c.do(201, "putObject", "books/a", "some words")
	c.do(200, "putObject", "books/a", "some words")
	c.do(409, "putObject", "books/a", "other words")
	c.do(201, "putObject", "books/b", "other words")
	h, _ := c.do(200, "getObject", "books/a", "")
	c.do(304, "getObject", "books/a", "", "If-None-Match", h.Get("ETag"))
	c.do(404, "getObject", "missing", "")
	c.do(200, "headObject", "books/a", "")
	c.do(200, "listObjects", "?prefix=books/&limit=1", "")
	c.do(200, "listObjects", "?limit=1&after=", "")
	c.do(400, "listObjects", "?limit=0", "")
}

func (c *specClient) calls() {
	h, _ := c.do(200, "invoke", "wordcount", "{}", "X-Input", "books/a", "X-Deadline-Ms", "60000", "X-Priority", "7",
		"X-Affinity-Key", "k", "Idempotency-Key", "once")
	c.do(200, "explainInvocation", h.Get("X-Request-Id"), "")
	c.do(404, "explainInvocation", "missing", "")
	c.do(422, "invoke", "wordcount", "{}", "X-Input", "books/b", "Idempotency-Key", "once")
	c.do(400, "invoke", "sleep", "{}", "X-Priority", "high")
	c.do(404, "invoke", "missing", "{}")
	c.do(413, "invoke", "sleep", strings.Repeat(" ", 6<<20+1))
	c.do(502, "invoke", "sleep:live", `{"ms": -1}`)
	c.do(504, "invoke", "sleep", "{}", "X-Deadline-Ms", "0")

	const event = `{"Records": [{"eventName": "s3:ObjectCreated:Put", "eventTime": "2026-01-02T03:04:05.678Z",
		"s3": {"bucket": {"name": "b"}, "object": {"key": "in%2Fa"}}}]}`
	asJSON := []string{"Content-Type", "application/json"}
	_, queued := c.do(200, "queueS3Events", "wordcount?prefix=in/", event, asJSON...)
	id := regexp.MustCompile(`s3-\w+`).FindString(queued)
	c.await("getInvocation", id, `"done"`)
	if _, again := c.do(200, "queueS3Events", "wordcount", event, asJSON...); !strings.Contains(again, `"duplicate"`) {
		c.t.Errorf("a repeated event got %s after %s", again, queued)
	}
	c.do(400, "queueS3Events", "sleep", "{}")

	h, _ = c.do(202, "invoke", "wordcount", "{}", "X-Input", "books/a", "Prefer", "respond-async")
	c.await("getInvocation", h.Get("X-Request-Id"), `"done"`)
	c.do(200, "getInvocation", h.Get("X-Request-Id"), "", "Accept", "application/octet-stream")
	c.do(200, "cancelInvocation", h.Get("X-Request-Id"), "")
	h, _ = c.do(202, "invoke", "sleep", `{"ms": 60000}`, "Prefer", "respond-async")
	c.await("getTimeline", "?since=0", `"running"`)
	c.do(200, "getInvocation", h.Get("X-Request-Id"), "")
	c.do(202, "cancelInvocation", h.Get("X-Request-Id"), "")
	c.await("getInvocation", h.Get("X-Request-Id"), `"canceled"`)
	c.do(499, "getInvocation", h.Get("X-Request-Id"), "", "Accept", "application/octet-stream")
	c.do(404, "getInvocation", "missing", "")

	c.do(200, "listDecisions", "?since=0&zone=edge", "")
	c.do(200, "getLogs", "sleep?last=5", "")
	c.do(200, "searchLogs", "?function=sleep&since_ms=1&last=5", "")
	c.do(404, "searchLogs", "?app=missing", "")
	c.do(200, "getUse", "wordcount", "")
	c.await("getFunctionZones", "wordcount", `"runs"`)
	c.do(200, "getHour", "wordcount", "")
	c.do(200, "listSandboxes", "wordcount", "")
}

func (c *specClient) functionURLs() {
	for _, method := range []string{"get", "head", "post", "put", "patch", "delete", "options"} {
		c.do(200, method+"FunctionURL", "wordcount any/path", "", "X-Input", "books/a", "X-Call-Id", "mine")
	}
	c.do(200, "getFunctionURL", "orders.acme orders/7", "", "Authorization", "")
	c.do(401, "getFunctionURL", "sleep.acme x", "", "Authorization", "")
	c.do(404, "getFunctionURL", "missing x", "")
	c.do(200, "runFunction", "sleep", "{}")
	c.do(202, "queueRequest", "sleep", "{}", "Ce-Id", "1", "Ce-Source", "test")
	c.do(400, "queueRequest", "sleep", "{}", "X-Callback-Url", c.url)
	c.do(200, "getRoutes", "orders", "")
	c.do(204, "checkPublicHost", "?domain=orders.example.org", "", "Authorization", "")
	c.do(404, "checkPublicHost", "?domain=other.example.org", "", "Authorization", "")
}

// guides runs the shell examples of the two pages about the API. curl gets the token from its configuration file.
func (c *specClient) guides() {
	needtest.Programs(c.t, "bash", "curl", "sha256sum")
	dir := c.t.TempDir()
	must(c.t, os.MkdirAll(filepath.Join(dir, "bin/functions"), 0o700))
	for name, content := range map[string]string{
		".curlrc":   fmt.Sprintf("fail-with-body\nnoproxy = *\nheader = \"Authorization: Bearer %s\"\n", tenantToken),
		"README.md": "some words", "large.txt": strings.Repeat("word ", 1000),
		"bin/functions/wordcount": string(c.script("wordcount")),
	} {
		must(c.t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	for _, page := range []string{"../../docs/guides/calls.md", "../../docs/reference/http.md"} {
		text, err := os.ReadFile(page)
		must(c.t, err)
		script := ""
		for _, block := range regexp.MustCompile("(?s)```bash\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
			script += strings.ReplaceAll(block[1], "http://localhost:7070", c.url)
		}
		run := exec.CommandContext(c.ctx, "bash", "-euxo", "pipefail", "-c", script)
		run.Dir, run.Env = dir, append(os.Environ(), "CURL_HOME="+dir)
		if out, err := run.CombinedOutput(); err != nil || script == "" {
			c.t.Errorf("%s: %v\n%s", page, err, out)
		}
	}
}

func (c *specClient) models() {
	c.await("listModels", "", "llama")
	c.do(200, "retrieveModel", "llama", "")
	c.do(404, "retrieveModel", "missing", "")
	for _, id := range []string{
		"createChatCompletion", "createCompletion", "createEmbedding", "createResponse", "createMessage",
		"countMessageTokens", "rerank",
	} {
		h, _ := c.do(200, id, "", `{"model": "llama"}`, "Content-Type", "application/json")
		c.do(200, "explainInvocation", h.Get("X-Request-Id"), "")
		c.do(404, id, "", `{"model": "missing"}`)
		c.do(401, id, "", "", "Authorization", "")
	}
	c.do(200, "createCompletion", "", `{"model": "llama", "stream": true}`, "Content-Type", "application/json")
	c.await("getTimeline", "?since=0", "ops/llama")
	c.do(200, "listFunctions", "?all=1", "", "Authorization", "Bearer "+operatorToken)
}

func (c *specClient) operations() {
	for _, id := range []string{
		"getZone", "listTenants", "getModel", "getHealthReport", "getFunctionMetrics", "flush", "getLiveness",
		"getReadiness", "getServing", "getMetrics", "listModelServers",
	} {
		c.do(200, id, "", "")
	}
	c.await("listZones", "", `"live"`)
	c.await("getReach", "?revision=1", `"reached":["edge"]`)
	c.do(400, "getReach", "?revision=x", "")
	c.do(200, "listCalls", "?since=1", "")
	c.do(403, "getZone", "", "", "Authorization", "Bearer "+tenantToken)
	c.do(503, "getZone", "?zone=missing", "")
	c.do(200, "getProfile", "heap", "")
	c.do(404, "getProfile", "heap?node=missing", "")
	c.do(200, "setPolicy", "", `{"policy": "fixed-delay", "wait_ms": 250}`)
	c.do(200, "setPolicy", "", `{"mode": "shadow", "function": "acme/sleep"}`)
	c.do(400, "setPolicy", "", `{}`)
	const trial = `{"policies": ["rubato", "hiku"], "duration_ms": 600000, "period_ms": 1000}`
	c.do(404, "getTrial", "", "")
	c.do(201, "startTrial", "", trial)
	c.do(409, "startTrial", "", trial)
	c.await("getTrial", "", `"arm"`)
	c.do(200, "stopTrial", "", "")
	var nodes []struct{ Name string }
	_, list := c.do(200, "listNodes", "", "")
	must(c.t, json.Unmarshal([]byte(list), &nodes))
	c.do(200, "getNode", nodes[0].Name, "")
	c.do(404, "getNode", "missing", "")
	c.do(200, "getActivity", "?minutes=5", "")
	c.await("searchCalls", "?status=failed,rejected", `"failed"`)
	c.do(200, "searchCalls", "", "")
	c.do(400, "searchCalls", "?status=slow", "")
	c.do(200, "drainNode", nodes[0].Name, "")
	c.do(200, "undrainNode", nodes[0].Name, "")
	c.do(404, "drainNode", "missing", "")
	c.do(200, "drainZone", "", "")
	c.do(200, "undrainZone", "", "")
}

func (c *specClient) schedules() {
	c.do(200, "putSchedule", "nightly", `{"cron": "0 3 * * *", "time_zone": "Europe/Berlin", "function": "sleep"}`)
	c.do(400, "putSchedule", "nightly", `{"cron": "0 3", "function": "sleep"}`)
	c.do(200, "listSchedules", "", "")
	c.do(200, "getSchedule", "nightly", "")
	c.do(200, "pauseSchedule", "nightly", "")
	c.do(202, "runSchedule", "nightly", "")
	c.do(200, "resumeSchedule", "nightly", "")
	c.do(204, "deleteSchedule", "nightly", "")
	for _, op := range []string{"getSchedule", "pauseSchedule", "resumeSchedule", "runSchedule"} {
		c.do(404, op, "nightly", "")
	}
}

func (c *specClient) sources() {
	const source = `{"broker": %q, "topics": [%q], "function": "sleep", "order": "none"}`
	c.do(200, "listBrokers", "", "")
	c.do(400, "putSource", "readings", fmt.Sprintf(source, "bus", "in.no.stream"))
	c.do(404, "putSource", "readings", fmt.Sprintf(source, "plant", "events.a"))
	c.do(200, "putSource", "readings", fmt.Sprintf(source, "bus", "events.a"))
	c.await("listSources", "", `"state":"running"`)
	c.do(200, "getSource", "readings", "")
	c.do(200, "skipSource", "readings?zone=edge", "")
	c.do(200, "pauseSource", "readings", "")
	c.do(200, "resumeSource", "readings", "")
	c.do(204, "deleteSource", "readings", "")
	for _, op := range []string{"getSource", "pauseSource", "resumeSource", "skipSource", "deleteSource"} {
		c.do(404, op, "readings", "")
	}
}

func (c *specClient) deletions() {
	c.do(204, "deleteAlias", "sleep live", "")
	c.do(404, "deleteAlias", "sleep live", "")
	c.do(204, "unpublishVersion", "sleep 1", "")
	c.do(404, "unpublishVersion", "sleep 9", "")
	c.do(204, "deleteFunction", "sleep", "")
	c.do(404, "deleteFunction", "missing", "")
	c.do(204, "deleteObject", "books/a", "")
	c.do(204, "deleteObject", "missing", "")
}
