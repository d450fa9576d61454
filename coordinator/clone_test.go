package coordinator

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestClonesAreToldFromRestartsAndNewDisks(t *testing.T) {
	report := func(generation uint64, revision int64, disk, process, began, now uint32) *api.Digest {
		return &api.Digest{
			Zone: "shop", Site: "shop", Joined: true, Epoch: api.Epoch{Generation: generation, Revision: revision},
			Health: &api.ZoneHealth{Disk: &api.DiskMark{Disk: disk, Process: process, Began: began, Now: now}},
		}
	}
	for name, c := range map[string]struct {
		next   *api.Digest
		cloned bool
	}{
		"the same process":          {report(2, 5, 1, 1, 3, 10), false},
		"a restart":                 {report(2, 6, 1, 2, 9, 10), false},
		"a standby":                 {report(2, 6, 2, 2, 0, 1), false},
		"a new disk":                {report(3, 1, 2, 2, 0, 1), false},
		"a twin":                    {report(2, 5, 1, 2, 3, 9), true},
		"a copy of a live disk":     {report(2, 6, 1, 2, 7, 50), true},
		"one join file, used twice": {report(1, 9, 2, 2, 0, 1), true},
	} {
		p, now := newPlanner(t), time.Unix(1e9, 0)
		p.setZones(now, []string{"shop"})
		p.onDigest(now, report(2, 5, 1, 1, 3, 9))
		p.onDigest(now, c.next)
		if p.Status(now)[0].Cloned != c.cloned || p.Status(now.Add(ForgetAfter))[0].Cloned {
			t.Errorf("%s: %+v", name, p.Status(now))
		}
	}
}
