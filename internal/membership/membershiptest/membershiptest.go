// Package membershiptest tests implementations of membership.Elector. Each must pass all tests, because the schedulers
// rely on this behaviour. Only tests import it.
package membershiptest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// Lease is the lease of candidates, if they have one. It is so long that none expires because a busy machine delays its
// candidate.
const Lease = 4 * time.Second

// Harness is an implementation under test.
type Harness struct {
	// Elector makes a candidate. All candidates share one registry.
	Elector func(t *testing.T, zone, candidate string) membership.Elector
	// Lose revokes the session of a candidate, as if its lease had expired.
	Lose func(t *testing.T, zone, candidate string)
	// Timeout limits each wait.
	Timeout time.Duration
}

// Run runs all tests. Each uses its own zone, and mostly waits.
func Run(t *testing.T, h Harness) {
	for _, part := range []struct {
		name string
		run  func(*testing.T, Harness, string)
	}{
		{"standby-sees-leader", standbySeesLeader}, {"resign-hands-over", resignHandsOver},
		{"failed-leader-is-replaced", failedLeaderIsReplaced}, {"forgotten-leader-leads-on", forgottenLeaderLeadsOn},
		{"observes-another", observesAnother}, {"observes-another-alone", observesAnotherAlone},
		{"observes-nothing-new", observesNothingNew}, {"deposed-by-a-standby", deposedByAStandby},
		{"one-leader-at-a-time", oneLeaderAtATime}, {"independent-zones", independentZones},
	} {
		t.Run(part.name, func(t *testing.T) {
			t.Parallel()
			part.run(t, h, "zone-"+part.name)
		})
	}
}

// Candidate is a running elector. It keeps everything that the elector has reported.
type Candidate struct {
	Name    string
	Elector membership.Elector

	t      *testing.T
	wait   time.Duration
	cancel context.CancelFunc
	done   chan error

	mu      sync.Mutex
	history []membership.Leadership
	changed chan struct{}
}

// Start runs a candidate until it is stopped or the test ends.
func (h Harness) Start(t *testing.T, zone, name string) *Candidate {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c := &Candidate{
		Name: name, Elector: h.Elector(t, zone, name), t: t, wait: h.Timeout, cancel: cancel, done: make(chan error, 1),
		changed: make(chan struct{}),
	}
	go func() { c.done <- c.Elector.Run(ctx, c.record) }()
	t.Cleanup(c.Stop)
	return c
}

func (c *Candidate) record(l membership.Leadership) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := len(c.history); n > 0 && c.history[n-1] == l {
		c.t.Errorf("%s was told %+v twice in a row", c.Name, l)
	}
	if n := len(c.history); n > 0 && l != (membership.Leadership{}) && l.Epoch.Compare(c.history[n-1].Epoch) < 0 {
		c.t.Errorf("%s was told %+v after %+v", c.Name, l, c.history[n-1])
	}
	c.history = append(c.history, l)
	close(c.changed)
	c.changed = make(chan struct{})
}

// Stop ends Run and waits for it. It may be called several times.
func (c *Candidate) Stop() {
	c.cancel()
	select {
	case err := <-c.done:
		if err != nil {
			c.t.Errorf("%s: Run: %v", c.Name, err)
		}
		c.done <- nil
	case <-time.After(c.wait):
		c.t.Errorf("%s: Run did not end", c.Name)
	}
}

// Last returns the latest report.
func (c *Candidate) Last() membership.Leadership {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.history) == 0 {
		return membership.Leadership{}
	}
	return c.history[len(c.history)-1]
}

// Until waits until ok returns true for the latest report.
func (c *Candidate) Until(what string, ok func(membership.Leadership) bool) membership.Leadership {
	c.t.Helper()
	deadline := time.After(c.wait)
	for {
		c.mu.Lock()
		next := c.changed
		c.mu.Unlock()
		if l := c.Last(); ok(l) {
			return l
		}
		select {
		case <-next:
		case <-deadline:
			c.t.Fatalf("%s: %s did not come; was told %+v", c.Name, what, c.Last())
		}
	}
}

func (c *Candidate) lead() membership.Leadership {
	c.t.Helper()
	return c.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
}

func (c *Candidate) follow(leader string) membership.Leadership {
	c.t.Helper()
	return c.Until("leader "+leader, func(l membership.Leadership) bool { return l.Leader == leader && !l.Mine })
}

// reported reports whether ok returns true for any report with an index of at least from.
func (c *Candidate) reported(from int, ok func(membership.Leadership) bool) bool {
	return slices.ContainsFunc(c.snapshot()[from:], ok)
}

func (c *Candidate) numReports() int { return len(c.snapshot()) }

func standbySeesLeader(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	mine := a.lead()
	if mine.Leader != "a" || mine.Epoch.IsZero() || mine.Epoch.Revision <= 0 {
		t.Fatalf("leader's own view: %+v", mine)
	}
	b := h.Start(t, zone, "b")
	if seen := b.follow("a"); seen.Epoch != mine.Epoch {
		t.Fatalf("standby sees epoch %v, the leader has %v", seen.Epoch, mine.Epoch)
	}
}

func resignHandsOver(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	b := h.Start(t, zone, "b")
	b.follow("a")
	start := time.Now()
	a.Stop()
	second := b.lead()
	if took := time.Since(start); took > Lease/2 {
		t.Errorf("took %v after a resignation: that is a lease running out, not a hand-over", took)
	}
	if second.Epoch.Compare(first.Epoch) <= 0 {
		t.Fatalf("epoch %v after %v", second.Epoch, first.Epoch)
	}
	if a.Last().Mine {
		t.Fatal("resigned and never told Mine=false")
	}
}

func failedLeaderIsReplaced(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	b := h.Start(t, zone, "b")
	b.follow("a")
	from := a.numReports()
	h.Lose(t, zone, "a")
	second := b.lead()
	if second.Epoch.Compare(first.Epoch) <= 0 {
		t.Fatalf("epoch %v after %v", second.Epoch, first.Epoch)
	}
	if seen := a.follow("b"); seen.Epoch != second.Epoch {
		t.Fatalf("the old leader sees epoch %v, the new one has %v", seen.Epoch, second.Epoch)
	}
	if !a.reported(from, func(l membership.Leadership) bool { return !l.Mine }) {
		t.Fatal("the old leader was never told")
	}
	// The old leader is a candidate again: when the new one resigns, it leads under a higher epoch.
	b.Stop()
	if third := a.lead(); third.Epoch.Compare(second.Epoch) <= 0 {
		t.Fatalf("epoch %v after %v", third.Epoch, second.Epoch)
	}
}

// forgottenLeaderLeadsOn: a leader that the registry has forgotten leads until it leads under a higher epoch, if there
// is no other candidate.
func forgottenLeaderLeadsOn(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	from := a.numReports()
	h.Lose(t, zone, "a")
	second := a.Until("leadership under a higher epoch", func(l membership.Leadership) bool {
		return l.Mine && l.Epoch.Compare(first.Epoch) > 0
	})
	if a.reported(from, func(l membership.Leadership) bool { return !l.Mine }) {
		t.Fatalf("told Mine=false between %v and %v", first.Epoch, second.Epoch)
	}
	b := h.Start(t, zone, "b")
	if seen := b.follow("a"); seen.Epoch != second.Epoch {
		t.Fatalf("the standby sees %+v, the leader is %+v", seen, second)
	}
}

// observesAnother: a leader that learns of a higher epoch stops at once, and a standby leads.
func observesAnother(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	b := h.Start(t, zone, "b")
	b.follow("a")
	from := a.numReports()
	higher := addRevisions(first.Epoch, 1)
	a.Elector.Observe(membership.Leadership{Leader: "x", Epoch: higher})
	second := b.lead()
	a.follow("b")
	if seen := a.snapshot()[from]; seen != (membership.Leadership{Leader: "x", Epoch: higher}) {
		t.Fatalf("the leader's view after the message: %+v", seen)
	}
	b.Stop()
	if third := a.lead(); third.Epoch.Compare(second.Epoch) <= 0 {
		t.Fatalf("leads again as %+v after %+v", third, second)
	}
}

func observesAnotherAlone(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	from := a.numReports()
	higher := addRevisions(first.Epoch, 1)
	a.Elector.Observe(membership.Leadership{Epoch: higher})
	a.Until("leadership above the observed epoch", func(l membership.Leadership) bool {
		return l.Mine && l.Epoch.Compare(higher) > 0
	})
	if seen := a.snapshot()[from]; seen.Mine || seen.Leader != "" || seen.Epoch != higher {
		t.Fatalf("the leader's view after the message: %+v", seen)
	}
}

// addRevisions returns the epoch that is n revisions higher than e.
func addRevisions(e api.Epoch, n int64) api.Epoch {
	e.Revision += n
	return e
}

func observesNothingNew(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	b := h.Start(t, zone, "b")
	seen := b.follow("a")
	for _, c := range []*Candidate{a, b} {
		c.Elector.Observe(membership.Leadership{Leader: "a", Epoch: first.Epoch})
		c.Elector.Observe(membership.Leadership{Leader: "x", Epoch: addRevisions(first.Epoch, -1)})
	}
	// A standby that knows the leader ignores an epoch without a name.
	b.Elector.Observe(membership.Leadership{Epoch: addRevisions(first.Epoch, 1)})
	b.Elector.Observe(membership.Leadership{Leader: "y", Epoch: addRevisions(first.Epoch, 2)})
	b.follow("y") // everything before was processed
	if n := b.snapshot(); n[len(n)-2] != seen {
		t.Fatalf("the standby was told %+v", n)
	}
	if l := a.Last(); l != first {
		t.Fatalf("the leader was %+v, is %+v", first, l)
	}
}

// deposedByAStandby: a standby that is sure that the leader has failed deposes it. The oldest standby leads, and the
// old leader follows if it lives. A standby that asks too late, or for another leader, changes nothing.
func deposedByAStandby(t *testing.T, h Harness, zone string) {
	a := h.Start(t, zone, "a")
	first := a.lead()
	b := h.Start(t, zone, "b")
	b.follow("a")
	c := h.Start(t, zone, "c")
	depose := func(l membership.Leadership, want bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), h.Timeout)
		defer cancel()
		if got, err := c.Elector.Depose(ctx, l); got != want || err != nil {
			t.Fatalf("deposed %+v: %v, %v", l, got, err)
		}
	}
	depose(membership.Leadership{Leader: "a", Epoch: addRevisions(first.Epoch, -1)}, false)
	depose(c.follow("a"), true)
	second := b.lead()
	if second.Epoch.Compare(first.Epoch) <= 0 {
		t.Fatalf("epoch %v after %v", second.Epoch, first.Epoch)
	}
	a.follow("b")
	c.follow("b")
	if latest, err := a.Elector.Latest(t.Context()); latest != second.Epoch || err != nil {
		t.Errorf("the registry says %v, %v, want %v", latest, err, second.Epoch)
	}
	if a.reported(0, func(l membership.Leadership) bool { return l.Mine && l != first }) {
		t.Fatalf("the first leader was told %+v", a.snapshot())
	}
	depose(first, false)
	b.Stop() // if the late request had removed a key, the wrong one of a and c would lead now
	c.lead()
}

// oneLeaderAtATime removes one leader after another. No epoch may have two leaders, and epochs must rise.
func oneLeaderAtATime(t *testing.T, h Harness, zone string) {
	all := map[string]*Candidate{}
	names := []string{"a", "b", "c", "d"}
	for _, n := range names {
		all[n] = h.Start(t, zone, n)
	}
	var last api.Epoch
	for round := range 6 {
		leader := leaderAbove(t, h, all, names, last)
		if e := all[leader].Last().Epoch; e.Compare(last) <= 0 {
			t.Fatalf("epoch %v after %v", e, last)
		} else {
			last = e
		}
		if round%2 == 0 {
			h.Lose(t, zone, leader)
			continue
		}
		all[leader].Stop()
		all[leader] = h.Start(t, zone, leader)
	}
	led := map[api.Epoch]string{}
	for _, n := range names {
		for _, l := range all[n].snapshot() {
			if !l.Mine {
				continue
			}
			if other, ok := led[l.Epoch]; ok && other != n {
				t.Errorf("epoch %v was led by %s and %s", l.Epoch, other, n)
			}
			led[l.Epoch] = n
		}
	}
}

func (c *Candidate) snapshot() []membership.Leadership {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]membership.Leadership(nil), c.history...)
}

func leaderAbove(t *testing.T, h Harness, all map[string]*Candidate, names []string, above api.Epoch) string {
	t.Helper()
	var leader string
	polltest.Poller{Timeout: h.Timeout}.NoError(t, "a new leader", func() error {
		for _, leader = range names {
			if l := all[leader].Last(); l.Mine && l.Epoch.Compare(above) > 0 {
				return nil
			}
		}
		return fmt.Errorf("none is above epoch %v", above)
	})
	return leader
}

func independentZones(t *testing.T, h Harness, zone string) {
	a, b := h.Start(t, zone, "a"), h.Start(t, zone+"2", "b")
	a.lead()
	b.lead()
}
