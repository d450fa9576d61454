package session

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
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

// A copy of a result is retried each resultRetryInterval, so that a short outage of the link does not lose it. After
// resultRetryTimeout the caller gets an error. The other site keeps the result for a retry with the same key.
const (
	resultRetryInterval = time.Second
	resultRetryTimeout  = 20 * time.Second
)

// isRemote reports whether a response refers to a large result that was stored at another site.
func (e *env) isRemote(a *wire.Response) bool { return a.ResultRef != "" && a.Timing.Site != e.Site }

// copyResult returns a once its result is at this site, or else an error response. It stops retrying when ctx is
// done, or at the deadline of inv, which began at the given time.
//
// Every response that leaves the session passes it, not only that of a forwarded call: another zone reports the result
// for an idempotency key whether or not that call's copy succeeds, so a cached response may lack its object.
func (f *Forwarder) copyResult(
	ctx context.Context, a *wire.Response, inv *api.Invocation, began time.Time,
) *wire.Response {
	if !f.env.isRemote(a) {
		return a
	}
	if inv.BudgetMs > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, began.Add(time.Duration(inv.BudgetMs)*time.Millisecond))
		defer cancel()
	}
	site := cmp.Or(a.Timing.Site, api.HubName)
	var giveUp time.Time
	for {
		err := f.CopyResultFrom(site, a.ResultRef)
		if err == nil {
			return a
		}
		if giveUp.IsZero() {
			giveUp = time.Now().Add(resultRetryTimeout)
		}
		code := api.CodeOf(err)
		temporary := code == api.CodeUnavailable || code == api.CodeDeadline
		if !temporary || time.Now().After(giveUp) || !tasks.Sleep(ctx, resultRetryInterval) {
			return &wire.Response{ID: a.ID, Code: api.CodeUnavailable, Timing: a.Timing,
				Message: fmt.Sprintf("the call has run at site %s, but its result did not arrive: %v", site, err)}
		}
	}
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
