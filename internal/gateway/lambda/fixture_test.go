package lambda

import (
	"bufio"
	"context"
	"debug/elf"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/accesstest"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// zone is a scheduler that responds as told.
type zone struct {
	gateway.Invoker // nil: for what no test asks
	gateway.Catalog
	manage.Deployer

	mu        sync.Mutex
	answer    func(ctx context.Context, inv *api.Invocation) *wire.Response
	seen      []*api.Invocation
	accepted  []*api.Invocation
	deployed  map[string]api.Function
	published map[string]api.Published
}

func (z *zone) Invoke(ctx context.Context, inv *api.Invocation) *wire.Response {
	z.mu.Lock()
	z.seen = append(z.seen, inv)
	z.mu.Unlock()
	return z.answer(ctx, inv)
}

func (z *zone) InvokeAsync(_ context.Context, inv *api.Invocation) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	z.accepted = append(z.accepted, inv)
	return nil
}

// put deploys functions as they are.
func (z *zone) put(fns ...api.Function) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, f := range fns {
		z.deployed[f.ID()] = f
	}
}

func (z *zone) Function(id string) (api.Function, bool) {
	z.mu.Lock()
	defer z.mu.Unlock()
	f, ok := z.deployed[id]
	return f, ok
}

func (z *zone) Functions(tenant string) []api.Function {
	z.mu.Lock()
	defer z.mu.Unlock()
	var out []api.Function
	for _, f := range z.deployed {
		if tenant == "" || f.Tenant == tenant {
			out = append(out, f)
		}
	}
	return out
}

func (z *zone) DeployIf(_ context.Context, f api.Function, _ *int, _ *api.Precondition, _ string) (uint64, error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	if f.Version != 0 {
		return 0, fmt.Errorf("%w: versions are assigned", api.ErrInvalid)
	}
	f.Version = z.deployed[f.ID()].Version + 1
	z.deployed[f.ID()] = f
	return f.Version, nil
}

func (z *zone) DeleteIf(_ context.Context, tenant, name string, _ *api.Precondition, _ string) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	if _, ok := z.deployed[tenant+"/"+name]; !ok {
		return fmt.Errorf("%w: function %s", api.ErrNotFound, name)
	}
	delete(z.deployed, tenant+"/"+name)
	return nil
}

func (z *zone) Published(id string) api.Published {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.published[id]
}

func (z *zone) Publish(_ context.Context, tenant, name string, version uint64, _ string) (uint64, error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	f := z.deployed[tenant+"/"+name]
	if version != 0 && version != f.Version {
		return 0, fmt.Errorf("%w: version %d", api.ErrNotFound, version)
	}
	p := z.published[f.ID()]
	p.Versions = append(p.Versions, f)
	z.published[f.ID()] = p
	return f.Version, nil
}

func (z *zone) Unpublish(_ context.Context, tenant, name string, version uint64, _ string) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	p := z.published[tenant+"/"+name]
	if !p.Has(version) {
		return fmt.Errorf("%w: published version %d of function %s", api.ErrNotFound, version, name)
	}
	delete(z.published, tenant+"/"+name)
	return nil
}

func (z *zone) PutAliasIf(_ context.Context, tenant, name string, a api.Alias, _ *api.Precondition, _ string) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	p := z.published[tenant+"/"+name]
	p.Aliases = []api.Alias{a}
	z.published[tenant+"/"+name] = p
	return nil
}

func (z *zone) DeleteAliasIf(_ context.Context, tenant, name, _ string, _ *api.Precondition, _ string) error {
	return z.PutAliasIf(context.Background(), tenant, name, api.Alias{}, nil, "")
}

func (z *zone) Rejected(string, api.Code, string) {}
func (z *zone) SketchSecret() string              { return "" }
func (z *zone) Ready() error                      { return nil }

func ok(_ context.Context, inv *api.Invocation) *wire.Response {
	return &wire.Response{
		ID: inv.ID, Result: []byte("result"),
		Timing: wire.Timing{Node: "n1", Zone: "test", Start: api.SandboxWarm, RunMs: 1.5},
	}
}

const (
	acmeToken  = "acme-token-0123456789"
	otherToken = "other-token-0123456789"
	invokeF    = "/v1/functions/f/invoke"
)

// fixture is a gateway with both APIs.
type fixture struct {
	t      testing.TB
	z      *zone
	cfg    gateway.Config
	deps   gateway.Deps
	manage manage.Deps
	h      http.Handler
}

func newFixture(t testing.TB, auth string) *fixture {
	t.Helper()
	z := &zone{answer: ok, published: map[string]api.Published{}, deployed: map[string]api.Function{
		"acme/f": {Tenant: "acme", Name: "f", Version: 1}, "default/f": {Tenant: "default", Name: "f", Version: 1},
	}}
	d := &fixture{t: t, z: z, cfg: gateway.DefaultConfig(), manage: manage.Deps{Deployer: z}, deps: gateway.Deps{
		Zone: "test", Invoker: z, Catalog: z, Access: accesstest.New(),
		Objects: memstore.New(64 << 20), Results: memstore.New(64 << 20),
		Log:   slog.New(slog.DiscardHandler),
		Admin: admintest.New("test", func(_, _, _ string) (string, error) { return "[]", nil }),
	}}
	d.cfg.Auth = auth
	d.cfg.Tokens = []gateway.Token{
		{Token: acmeToken, Tenant: "acme", AccessKey: "acme-key"}, {Token: otherToken, Tenant: "other"},
	}
	d.h = Handler(manage.Register(d.gateway(), d.manage))
	return d
}

// gateway makes one from the current configuration and dependencies.
func (d *fixture) gateway() *gateway.Gateway {
	d.t.Helper()
	d.deps.Registry = prometheus.NewRegistry()
	g, err := gateway.New(d.cfg, d.deps)
	if err != nil {
		d.t.Fatal(err)
	}
	return g
}

// do sends a request; headers are "Name: value".
func (d *fixture) do(method, path, token, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for _, h := range headers {
		k, v, _ := strings.Cut(h, ": ")
		r.Header.Set(k, v)
	}
	w := httptest.NewRecorder()
	d.h.ServeHTTP(w, r)
	return w
}

func (d *fixture) want(w *httptest.ResponseRecorder, status int, part string) {
	d.t.Helper()
	if w.Code != status || !strings.Contains(w.Body.String(), part) {
		d.t.Fatalf("responded %d %q, want %d and %q", w.Code, w.Body.String(), status, part)
	}
}

// dial connects to a server; whatever is not answered within a minute fails.
func dial(t *testing.T, srv *httptest.Server) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

func answerOn(t *testing.T, c io.Reader) (int, string) {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// program is the header of one for a machine.
func program(m elf.Machine, class elf.Class) string {
	h := make([]byte, 64)
	copy(h, elf.ELFMAG)
	h[elf.EI_CLASS], h[elf.EI_DATA], h[18], h[19] = byte(class), byte(elf.ELFDATA2LSB), byte(m), byte(m>>8)
	return string(h)
}
