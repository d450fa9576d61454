package session

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/zonesched"
)

// CopyInputs carries out ActCopy: it copies what a call needs from other sites to this one.
// Nodes only read the stores of their own site.
func (f *Forwarder) CopyInputs(a *zonesched.Action) {
	id, inv := a.ID, a.Call
	f.env.Tasks.Go(func() {
		var all errgroup.Group
		if inv.PayPlace != "" {
			from := f.env.ResultsAt
			if inv.Async {
				from = f.env.ObjectsAt
			}
			all.Go(func() error { return f.copyHere(from, inv.PayPlace, inv.PayRef, inv.PayRef, "") })
		}
		for i := range inv.Inputs {
			o := &inv.Inputs[i]
			tenant, name, digest, err := o.Split()
			place, key := api.SplitPlace(name)
			if err != nil || place == "" {
				continue
			}
			all.Go(func() error {
				return f.copyHere(f.env.ObjectsAt, place, objectstore.ObjectKey(tenant, key),
					objectstore.CopyKey(o.Key), digest)
			})
		}
		f.post(zonesched.Event{Kind: zonesched.EvCopied, ID: id, Err: all.Wait()})
	})
}

// copyResult copies the result of a forwarded call to this site if it is large and at another one.
func (f *Forwarder) copyResult(a *wire.Response) *wire.Response {
	if a.ResultRef == "" || a.Timing.Site == f.env.Site {
		return a
	}
	site := a.Timing.Site
	if site == "" {
		site = api.HubName
	}
	if err := f.CopyResultFrom(site, a.ResultRef); err != nil {
		return &wire.Response{ID: a.ID, Code: api.CodeUnavailable, Timing: a.Timing,
			Message: fmt.Sprintf("the call has run at site %s, but its result did not arrive: %v", site, err)}
	}
	return a
}

// CopyResultFrom copies a large result from another site. It blocks, so do not call it on the loop.
func (f *Forwarder) CopyResultFrom(site, key string) error {
	return f.copyHere(f.env.ResultsAt, site, key, key, "")
}

// copyHere copies an object of another site to the results of this one, unless there is a copy that will stay for long
// enough. Calls that need the same object share one copy. digest is a prefix of the expected SHA-256.
func (f *Forwarder) copyHere(open objectstore.Opener, site, key, as, digest string) error {
	_, err, _ := f.copying.Do(as, func() (any, error) {
		existing, err := f.env.Results.Stat(f.env.Tasks.Ctx, as)
		if err == nil && time.Since(existing.Stored) < 2*f.env.CopiesFor {
			return nil, nil
		}
		from, err := open(f.env.Tasks.Ctx, site)
		if err != nil {
			return nil, err
		}
		body, info, err := from.Get(f.env.Tasks.Ctx, key)
		if err != nil {
			return nil, fmt.Errorf("copy from site %s: %w", site, err)
		}
		defer body.Close()
		if !strings.HasPrefix(info.Digest, digest) {
			return nil, fmt.Errorf("%w: %s was replaced at site %s", api.ErrNotFound, key, site)
		}
		_, err = f.env.Results.Put(f.env.Tasks.Ctx, as, body)
		return nil, err
	})
	return err
}
