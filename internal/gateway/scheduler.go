package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Invoker runs calls.
type Invoker interface {
	// Invoke runs a call to completion. Every failure is a result with a code. Canceling ctx cancels the call.
	Invoke(ctx context.Context, inv *api.Invocation) *wire.Response
	// InvokeAsync stores a call on disk and returns. Result finds the outcome.
	InvokeAsync(ctx context.Context, inv *api.Invocation) error
	Result(ctx context.Context, tenant, id string) (a *wire.Response, pending bool, err error)
	// Pull sends a request about the stream of a to its node.
	Pull(ctx context.Context, a *wire.Response, p *wire.Pull) (*wire.Chunk, error)
	// Cancel cancels a tenant's call. It does nothing if the call has completed or never existed.
	Cancel(ctx context.Context, tenant, id string) error
}

// Catalog reads the scheduler's copy of the catalog. It never waits. The id of a function is "tenant/name".
type Catalog interface {
	// Ready fails while the scheduler, after its start, does not know the deployed functions yet.
	Ready() error
	// Function finds the current version of a function. Functions lists a tenant's functions, or with "" all.
	Function(id string) (api.Function, bool)
	Functions(tenant string) []api.Function
	// EachFunction yields all functions with their ids, in any order and without copies.
	EachFunction(yield func(string, *api.Function) bool)
	// Published returns the published versions and the aliases of a function.
	Published(id string) api.Published
	// SketchSecret is the same on all gateways of a cluster, or "" while it is not known. Never show it.
	SketchSecret() string
}

// Finder finds functions and their versions.
type Finder struct {
	Catalog
	copying func(id string) (pending, public bool) // see Deps
}

// CheckCallable is Resolve for a call. While this site copies the function, the caller should retry, perhaps elsewhere.
func (c Finder) CheckCallable(tenant, name, qualifier string) error {
	_, _, err := c.Resolve(tenant, name, qualifier)
	if errors.Is(err, api.ErrNotFound) {
		return cmp.Or(c.checkCopied(tenant, name, true), err)
	}
	return err
}

// checkCopied fails for a function that waits for its code. Only its own tenant learns that of a private one.
func (c Finder) checkCopied(tenant, name string, own bool) error {
	if c.copying == nil {
		return nil
	}
	if pending, public := c.copying(tenant + "/" + name); pending && (own || public) {
		return fmt.Errorf("%w: this site still copies the code of function %s", api.ErrUnavailable, name)
	}
	return nil
}

// Find finds one of a tenant's functions by name, to call or change it. It rejects models.
func (c Finder) Find(tenant, name string) (api.Function, error) {
	f, err := c.FindAny(tenant, name)
	if f.IsModel() {
		return api.Function{}, RejectModel(&f)
	}
	return f, err
}

// FindAny also finds models.
func (c Finder) FindAny(tenant, name string) (api.Function, error) {
	if err := c.Ready(); err != nil { // first, because the catalog may arrive between the two calls
		return api.Function{}, err
	}
	f, ok := c.Function(tenant + "/" + name)
	if !ok {
		return f, fmt.Errorf(
			"%w: no function %q of tenant %s (rubato functions lists them)", api.ErrNotFound, name, tenant,
		)
	}
	return f, nil
}

// Resolve finds the version that a qualifier names, or without one the newest. For an alias of two versions, it is the
// first. published is false without a qualifier, and for an alias of a newest version that is not published.
func (c Finder) Resolve(tenant, name, qualifier string) (f api.Function, published bool, err error) {
	newest, err := c.Find(tenant, name)
	if err != nil || qualifier == "" {
		return newest, false, err
	}
	known := c.Published(newest.ID())
	f, ok := versionOf(&newest, &known, qualifier, api.MaxPermille-1)
	if !ok {
		return f, false, fmt.Errorf("%w: version or alias %.80q of function %s", api.ErrNotFound, qualifier, name)
	}
	return f, known.Has(f.Version), nil
}

// version finds the version of a function that a function URL means, because each has its own settings. If an alias has
// two, it is the first one. Then it is public only if both are, and the caller headers of both count. No version of
// a private or closed function is public.
func (c Finder) version(id, qualifier string) (fn api.Function, exists bool) {
	newest, exists := c.Function(id)
	published := c.Published(id)
	if published.Controls.Private {
		newest.MakePrivate()
	}
	if !exists || qualifier == "" {
		return newest, exists
	}
	fn, exists = versionOf(&newest, &published, qualifier, api.MaxPermille-1)
	second, both := versionOf(&newest, &published, qualifier, 0)
	if !exists || !both {
		return api.Function{}, false
	}
	var s, other api.HTTP
	if fn.HTTP != nil {
		s = *fn.HTTP
	}
	if second.HTTP != nil {
		other = *second.HTTP
	}
	s.Public = s.Public && other.Public && !published.Controls.Private && !newest.Closes()
	s.CallerHeaders = slices.Concat(s.CallerHeaders, other.CallerHeaders)
	fn.HTTP = &s
	return fn, true
}

// versionOf finds the version that a qualifier means. newest is the function's newest version. draw decides between the
// two versions of an alias, as for api.Published.Choose.
func versionOf(newest *api.Function, known *api.Published, qualifier string, draw int) (f api.Function, ok bool) {
	version, ok := known.Choose(qualifier, draw)
	if !ok || version == 0 {
		return *newest, ok
	}
	i := slices.IndexFunc(known.Versions, func(f api.Function) bool { return f.Version == version })
	if i < 0 {
		return f, false
	}
	return known.Versions[i], true
}
