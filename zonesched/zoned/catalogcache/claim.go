package catalogcache

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// All zones of a place share one bucket and one link, so only one of them copies an artifact. That zone holds a claim:
// a small object with its name. It writes the claim again whenever its copy has advanced, and deletes it at the end.
// Another zone overwrites a claim that has not changed for claimTimeout, unless it has no link either. The first zone
// then sees the other name, and stops. A claim only saves work: two copies at once are still correct.

const (
	claimInterval = 2 * time.Second
	claimTimeout  = 10 * time.Second
	// resumeTimeout is how long a copy keeps its claim after an outage, since another zone would start over. It exceeds
	// the longest pause between the retries of Deps.Fetch.
	resumeTimeout = time.Minute
)

// claim is what one scheduler knows of an artifact's claim.
type claim struct {
	deps      *Deps
	key, zone string
	held      bool
	// stored is the time of another zone's last write, by the store's clock. seenAt is when it was noticed, by this one.
	stored, seenAt time.Time
	cutOffAt       time.Time // when this zone last found the link down
}

func (c *claim) isOwn(info objectstore.Info) bool { return info.Digest == api.SHA256([]byte(c.zone)) }

// acquire reports whether this zone should copy. If the store fails, it should: the copy then reports the error.
func (c *claim) acquire(ctx context.Context) bool {
	info, err := c.deps.Objects.Stat(ctx, c.key)
	if errors.Is(err, api.ErrNotFound) {
		info, err = c.deps.Objects.Create(ctx, c.key, strings.NewReader(c.zone))
	}
	storeFailed := err != nil && !errors.Is(err, api.ErrExists)
	c.held = storeFailed || c.isOwn(info)
	switch {
	case c.held:
	case !info.Stored.Equal(c.stored) || c.seenAt.IsZero():
		c.stored = info.Stored
		c.seenAt = time.Now()
	case time.Since(c.seenAt) >= claimTimeout:
		c.seenAt = time.Now()
		if c.deps.Linked(ctx) != nil {
			c.cutOffAt = time.Now()
		}
		if time.Since(c.cutOffAt) >= resumeTimeout {
			c.write(ctx)
			c.held = true
		}
	}
	return c.held
}

func (c *claim) write(ctx context.Context) {
	_, _ = c.deps.Objects.Put(ctx, c.key, strings.NewReader(c.zone)) // at worst, another zone takes over
}

// keep renews the claim while the copy advances. Other zones can miss a short outage, so it also does during the first
// resumeTimeout of retries. It returns when ctx is done, or another zone has taken over.
func (c *claim) keep(ctx context.Context, progress func() (copied int64, retrying bool)) {
	var before int64
	var advancedAt time.Time
	for c.held && tasks.Sleep(ctx, claimInterval) {
		info, err := c.deps.Objects.Stat(ctx, c.key)
		copied, retrying := progress()
		switch {
		case err == nil && !c.isOwn(info):
			c.held = false
		case copied != before:
			before = copied
			advancedAt = time.Now()
			c.write(ctx)
		case retrying && time.Since(advancedAt) < resumeTimeout:
			c.write(ctx)
		}
	}
}

// release deletes this zone's claim, even if ctx is done.
func (c *claim) release(ctx context.Context) {
	if c.held {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), claimInterval)
		defer cancel()
		_ = c.deps.Objects.Delete(ctx, c.key) // at worst, the artifact's next copy waits for claimTimeout
	}
}
