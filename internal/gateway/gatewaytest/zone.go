// Package gatewaytest has what the tests of the packages gateway and manage share: a fake scheduler, and requests. It
// imports neither, so that their internal tests can use it.
package gatewaytest

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// Zone is a scheduler that responds as told. It is an invoker, a catalog and a deployer.
type Zone struct {
	Mu       sync.Mutex
	Respond  func(ctx context.Context, inv *api.Invocation) *wire.Response
	Seen     []*api.Invocation
	Accepted map[string]*api.Invocation
	Records  map[string]*wire.Response
	Canceled []string
	AsyncErr error // of asynchronous calls
	Deployed map[string]api.Function
	Versions map[string]api.Published

	Chunks   []wire.Chunk // of streamed responses
	ReadyErr error
	Secret   string
	Models   string   // JSON of admin.LiveModels
	Queries  []string // "TO KIND ARG"
}

// NewZone returns a zone in which the tenants acme and default have a function f.
func NewZone() *Zone {
	return &Zone{
		Respond: OK, Accepted: map[string]*api.Invocation{}, Records: map[string]*wire.Response{},
		Versions: map[string]api.Published{},
		Deployed: map[string]api.Function{
			"acme/f": {Tenant: "acme", Name: "f", Version: 1}, "default/f": {Tenant: "default", Name: "f", Version: 1},
		},
	}
}

// Invoke implements gateway.Invoker.
func (z *Zone) Invoke(ctx context.Context, inv *api.Invocation) *wire.Response {
	z.Mu.Lock()
	z.Seen = append(z.Seen, inv)
	z.Mu.Unlock()
	return z.Respond(ctx, inv)
}

// InvokeAsync implements gateway.Invoker.
func (z *Zone) InvokeAsync(_ context.Context, inv *api.Invocation) error {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	if z.AsyncErr != nil {
		return z.AsyncErr
	}
	z.Accepted[inv.ID] = inv
	return nil
}

// Result implements gateway.Invoker.
func (z *Zone) Result(_ context.Context, tenant, id string) (*wire.Response, bool, error) {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	if a := z.Records[tenant+"/"+id]; a != nil {
		return a, false, nil
	}
	if inv := z.Accepted[id]; inv != nil && inv.Tenant == tenant {
		return nil, true, nil
	}
	return nil, false, fmt.Errorf("%w: invocation %s", api.ErrNotFound, id)
}

// Cancel implements gateway.Invoker.
func (z *Zone) Cancel(_ context.Context, tenant, id string) error {
	z.Canceled = append(z.Canceled, tenant+"/"+id)
	return nil
}

// Put deploys functions as they are.
func (z *Zone) Put(fns ...api.Function) {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	for _, f := range fns {
		z.Deployed[f.ID()] = f
	}
}

// Function implements gateway.Catalog.
func (z *Zone) Function(id string) (api.Function, bool) {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	f, ok := z.Deployed[id]
	return f, ok
}

// EachFunction implements gateway.Catalog.
func (z *Zone) EachFunction(yield func(string, *api.Function) bool) {
	for _, f := range z.Functions("") {
		if !yield(f.ID(), &f) {
			return
		}
	}
}

// Functions implements gateway.Catalog.
func (z *Zone) Functions(tenant string) []api.Function {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	var out []api.Function
	for _, f := range z.Deployed {
		if tenant == "" || f.Tenant == tenant {
			out = append(out, f)
		}
	}
	return out
}

// Query is an admintest.Responder.
func (z *Zone) Query(to, kind, arg string) (string, error) {
	z.Mu.Lock()
	z.Queries = append(z.Queries, strings.TrimSpace(to+" "+kind+" "+arg))
	z.Mu.Unlock()
	switch {
	case kind == "explain" && arg == "known":
		return `{"id":"known","function":"acme/f"}`, nil
	case kind == "explain":
		return "", fmt.Errorf("%w: invocation %s", api.ErrNotFound, arg)
	case kind == "models":
		return z.Models, nil
	case kind == "prewarm":
		return `{"begun":1}`, nil
	case kind == "decisions":
		return `{"next":3,"decisions":[{"function":"acme/f"},{"function":"other/g"}]}`, nil
	case kind == "profile":
		return "\x1f\x8b", nil
	case kind == "printers", kind == "nodes" && arg == "largest":
		return `[]`, nil
	case kind == "versions", kind == "history":
		var versions []api.Function
		if f, ok := z.Function(arg); ok {
			versions = []api.Function{f, f}
			versions[0].Version--
		}
		b, err := json.Marshal(versions)
		return string(b), err
	}
	return `{}`, nil
}

// DeployIf implements manage.Deployer.
func (z *Zone) DeployIf(_ context.Context, f api.Function, _ *int, _ *api.Precondition, _ string) (uint64, error) {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	if f.Version != 0 {
		return 0, fmt.Errorf("%w: versions are assigned", api.ErrInvalid)
	}
	f.Version = z.Deployed[f.ID()].Version + 1
	z.Deployed[f.ID()] = f
	return f.Version, nil
}

// DeleteIf implements manage.Deployer.
func (z *Zone) DeleteIf(_ context.Context, tenant, name string, _ *api.Precondition, _ string) error {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	if _, ok := z.Deployed[tenant+"/"+name]; !ok {
		return fmt.Errorf("%w: function %s", api.ErrNotFound, name)
	}
	delete(z.Deployed, tenant+"/"+name)
	return nil
}

// Published implements gateway.Catalog.
func (z *Zone) Published(id string) api.Published {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	return z.Versions[id]
}

// Publish implements manage.Deployer.
func (z *Zone) Publish(_ context.Context, tenant, name string, version uint64, _ string) (uint64, error) {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	f := z.Deployed[tenant+"/"+name]
	if version != 0 && version != f.Version {
		return 0, fmt.Errorf("%w: version %d", api.ErrNotFound, version)
	}
	p := z.Versions[f.ID()]
	p.Versions = append(p.Versions, f)
	z.Versions[f.ID()] = p
	return f.Version, nil
}

// Unpublish implements manage.Deployer.
func (z *Zone) Unpublish(_ context.Context, tenant, name string, version uint64, _ string) error {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	p := z.Versions[tenant+"/"+name]
	if !p.Has(version) {
		return fmt.Errorf("%w: published version %d of function %s", api.ErrNotFound, version, name)
	}
	delete(z.Versions, tenant+"/"+name)
	return nil
}

// PutAliasIf implements manage.Deployer.
func (z *Zone) PutAliasIf(_ context.Context, tenant, name string, a api.Alias, _ *api.Precondition, _ string) error {
	z.Mu.Lock()
	defer z.Mu.Unlock()
	p := z.Versions[tenant+"/"+name]
	p.Aliases = []api.Alias{a}
	z.Versions[tenant+"/"+name] = p
	return nil
}

// DeleteAliasIf implements manage.Deployer.
func (z *Zone) DeleteAliasIf(_ context.Context, tenant, name, _ string, _ *api.Precondition, _ string) error {
	return z.PutAliasIf(context.Background(), tenant, name, api.Alias{}, nil, "")
}

// Pull implements gateway.Invoker.
func (z *Zone) Pull(_ context.Context, _ *wire.Response, p *wire.Pull) (*wire.Chunk, error) {
	if p.Stop || p.N >= len(z.Chunks) {
		return &wire.Chunk{End: true}, nil
	}
	return &z.Chunks[p.N], nil
}

// SketchSecret implements gateway.Catalog.
func (z *Zone) SketchSecret() string { return z.Secret }

// Ready implements gateway.Catalog.
func (z *Zone) Ready() error { return z.ReadyErr }

// OK is the default of Zone.Respond.
func OK(_ context.Context, inv *api.Invocation) *wire.Response {
	return &wire.Response{
		ID: inv.ID, Result: []byte("result"),
		Timing: wire.Timing{Node: "n1", Zone: "test", Start: api.SandboxWarm, RunMs: 1.5},
	}
}

// TwoZones returns the admin client of the zone test, beside the zone far. A zone without a reply is unavailable.
func TwoZones(replies map[string]string) *admin.Client {
	return admintest.New("test", func(to, _, _ string) (string, error) {
		switch {
		case to == "coordinator":
			return `{"zones":[{"Name":"far"},{"Name":"test"}]}`, nil
		case replies[to] == "":
			return "", fmt.Errorf("%w: zone %s", api.ErrUnavailable, to)
		}
		return replies[to], nil
	})
}
