package zoned

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// maxSkew is how far a site's clock may be from the hub's. The comparison includes the delay of a slow link.
	maxSkew = 30 * time.Second
	// minRetention is how long the results of calls with an idempotency key must be kept to cover a client's retries.
	minRetention = time.Minute
	// markInterval is the time between two increments of api.DiskMark.Now. A copy that is younger passes for a restart.
	markInterval = 5 * time.Minute
	// Counting dead letters lists all objects. The pause after that is at least lettersInterval, and lettersPause times
	// as long as the listing.
	lettersInterval = 10 * time.Second
	lettersPause    = 200
)

// health has those parts of api.ZoneHealth that need I/O, so that the loop only reads them.
type health struct {
	letters atomic.Uint32
	listed  atomic.Bool // letters is from this leader's own latest listing
	disk    atomic.Pointer[api.DiskMark]
	skew    func() time.Duration // hubclock.Clock.Skew; nil unless this is an edge site
}

// zoneHealth returns that of the next digest. Call it on the loop.
func (s *scheduler) zoneHealth() *api.ZoneHealth {
	runs := s.view.AllRuns()
	return &api.ZoneHealth{
		Revision: s.revision(), Calls: runs.Calls, Errors: runs.Errors, DeadLetters: s.health.letters.Load(),
		Problems: uint32(len(s.problems())), Disk: s.health.disk.Load(),
	}
}

func (s *scheduler) failingAnnounced(ids []string) {
	s.Do(func() {
		since := map[string]time.Time{}
		for _, id := range ids {
			since[id] = cmp.Or(s.failingSince[id], time.Now())
		}
		s.failingSince = since
	})
}

// working returns api.Digest.Working. A success from before an outage proves nothing. Call it on the loop.
func (s *scheduler) working() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.failingSince)), func(id string) bool {
		return !s.view.Works(time.Now(), id, s.failingSince[id])
	})
}

// problems adds this scheduler's own to those of the core. Call it on the loop.
func (s *scheduler) problems() zoneview.Problems {
	all := s.view.Problems(time.Now())
	if s.deps.HealthCheck != nil {
		all.Add(s.cfg.Name, s.deps.HealthCheck().Remarks...)
	}
	all.Add("", s.catalogRemarks()...)
	if r := s.sessions.Callers.Core.Retention(time.Now()); r.Age < minRetention {
		all.Add("", wire.Remark{
			Problem: fmt.Sprintf("its cache of results is full, so retries of tenant %s get 409 after %v",
				r.Tenant, r.Age.Round(time.Second)),
			Fix: "Return smaller results, use keys only where needed, or spread the calls over more zones.",
		})
	}
	if r := s.sessions.Callers.Core.KeyRetention(time.Now()); r.Tenant != "" {
		all.Add("", wire.Remark{
			Problem: fmt.Sprintf("it has too many idempotency keys, so retries of tenant %s run again after %v",
				r.Tenant, r.Age.Round(time.Second)),
			Fix: "Use keys only where needed, or spread the calls over more zones.",
		})
	}
	if s.health.skew == nil {
		return all
	}
	if skew := s.health.skew(); skew.Abs() > maxSkew {
		all.Add("", wire.Remark{
			Problem: fmt.Sprintf("its clock differs from the hub's by %v", skew.Round(time.Second)),
			Fix:     "Synchronize it with NTP. Schedules, logs and the expiry of tokens follow it.",
		})
	}
	return all
}

// counterInterval is how often a leader that counts looks for another one, which takes the list of all zones. A new
// leader looks more often, since the others may be starting too.
const counterInterval = 4 * time.Minute

// countLetters keeps the number of dead letters up to date until the term is over. After an error the last one stays.
// The zones of a place share their bucket, so a leader lists it only if it gets no count from another one.
func (d *Daemon) countLetters(term context.Context) {
	defer d.health.listed.Store(false)
	var askedAt time.Time
	ledAt := time.Now()
	for counter := ""; term.Err() == nil; {
		var n uint32
		var err error
		if counter != "" || time.Since(askedAt) >= counterInterval {
			n, counter = d.Admin.LetterTotal(term, d.place(), counter)
		}
		if time.Since(askedAt) >= counterInterval && time.Since(ledAt) >= counterInterval/4 {
			askedAt = time.Now()
		}
		began := time.Now()
		if counter == "" {
			err = d.deps.Objects.Each(term, "t/", func(info objectstore.Info) {
				if objectstore.IsDeadLetter(info.Key) {
					n++
				}
			})
		}
		if err == nil {
			d.health.letters.Store(n)
		}
		d.health.listed.Store(counter == "" && err == nil)
		tasks.Sleep(term, min(max(lettersInterval, lettersPause*time.Since(began)), time.Hour))
	}
}

// markDisk keeps the api.DiskMark of a joined site. While the disk is full, the mark stays as it is, or is missing.
func (e *env) markDisk(ctx context.Context) {
	file, mark := filepath.Join(e.cfg.Dir, "disk-mark"), api.DiskMark{Process: rand.Uint32()}
	text, _ := os.ReadFile(file) // without the file, this is a new disk
	if _, err := fmt.Sscan(string(text), &mark.Disk, &mark.Began); err != nil {
		mark.Disk = rand.Uint32()
	}
	mark.Now = mark.Began
	for range tasks.Poll(ctx, markInterval) {
		mark.Now++
		err := durable.Write(file, fmt.Appendln(nil, mark.Disk, mark.Now))
		if err == nil {
			e.health.disk.Store(new(mark))
		}
	}
}
