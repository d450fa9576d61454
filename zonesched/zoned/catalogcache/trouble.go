package catalogcache

import (
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// trouble notices a copy that gets no changes although its link works.
type trouble struct {
	mu        sync.Mutex
	progress  api.CatalogProgress
	rejection string
}

func (t *trouble) announced(revision, own uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.Observe(time.Now(), own, revision)
}

func (t *trouble) replied(ch *wire.CatalogChanges) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rejection = ""
	if ch.Code == api.CodeInvalid || ch.Code == api.CodeDenied {
		t.rejection = string(ch.Code) + ": " + ch.Message
	}
}

// Remarks says why the copy does not follow the coordinator, unless the reason is only a missing link.
func (c *Cache) Remarks() []wire.Remark {
	c.trouble.mu.Lock()
	defer c.trouble.mu.Unlock()
	switch {
	case c.trouble.rejection != "":
		return []wire.Remark{{
			Urgent: true, Problem: "gets no changes, since the hub rejects it: " + c.trouble.rejection, Fix: "Upgrade it.",
		}}
	case c.diverged.Load():
		return []wire.Remark{wire.DivergedRemark}
	case c.trouble.progress.Stalled(time.Now()):
		return []wire.Remark{wire.StalledRemark}
	}
	return nil
}
