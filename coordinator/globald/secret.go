package globald

import (
	"context"
	"crypto/rand"

	"github.com/rubato-faas/rubato/coordinator/catalog"
)

func hasSecret(c *catalog.Catalog) bool { return c.Policy()[catalog.SketchSecret] != "" }

// ensureSecret commits a random catalog.SketchSecret unless there is one. A failure is only logged: without the secret,
// calls run without sketches.
func (d *Daemon) ensureSecret(ctx context.Context) {
	d.secret.Lock()
	defer d.secret.Unlock()
	has := false
	check := func(c *catalog.Catalog) { has = hasSecret(c) }
	err := d.log.ReadStale(check)
	if err == nil && !has {
		err = d.log.Read(ctx, check) // a new secret would invalidate all that was learned about routes
	}
	if err == nil && !has {
		var r catalog.Result
		r, err = d.log.Apply(ctx, catalog.Command{
			Kind: catalog.PutPolicy, Policy: map[string]string{catalog.SketchSecret: rand.Text()},
		})
		err = firstErr(err, r.Err())
	}
	if err != nil && d.ctx.Err() == nil {
		d.deps.Log.Warn("cannot store the secret for request sketches, so they stay off until the next deployment",
			"replica", d.cfg.Raft.ID, "err", err)
	}
}

// upgradeSecret gives a secret to a catalogue with functions of an earlier release. An empty catalogue gets it with its
// first function, so that it is still empty for "rubato restore".
func (d *Daemon) upgradeSecret() {
	needed := false
	err := d.log.ReadStale(func(c *catalog.Catalog) { needed = !hasSecret(c) && len(c.Tenants()) > 0 })
	if err != nil || !needed { // catalogChanged logs the error
		return
	}
	d.task(func() {
		ctx, cancel := context.WithTimeout(d.ctx, requestTimeout)
		defer cancel()
		d.ensureSecret(ctx)
	})
}
