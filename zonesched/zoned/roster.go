package zoned

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/zoned/catalogcache"
)

const (
	// rosterInterval is how often a scheduler repeats its report. After rosterSilence without one it is silent, and
	// after rosterExpiry it counts as removed.
	rosterInterval = 5 * time.Second
	rosterSilence  = 3 * rosterInterval
	rosterExpiry   = time.Hour
	// maxRoster limits the schedulers of a roster. When it is full, the longest silent one is dropped.
	maxRoster = 1024
	// rosterPollInterval is how often a query checks the roster.
	rosterPollInterval = 5 * time.Millisecond
	// candidatesTimeout limits the wait for etcd. Without it, only schedulers that report are known.
	candidatesTimeout = 500 * time.Millisecond
)

// roster tells the zone's other schedulers what this one has saved of accounts, tokens and issuers, and keeps their
// reports. All schedulers do, so a new leader has them, too. It is safe for concurrent use.
type roster struct {
	*env
	catalog *catalogcache.Cache
	asked   chan struct{}

	mu     sync.Mutex
	others map[string]savedAt // by name
}

type savedAt struct {
	wire.Saved
	at time.Time
}

func newRoster(e *env, catalog *catalogcache.Cache) *roster {
	return &roster{env: e, catalog: catalog, asked: make(chan struct{}, 1), others: map[string]savedAt{}}
}

func (r *roster) subject() string { return wire.SubjectLeader(r.cfg.Zone, "saved") }

func (r *roster) route() messaging.Route { return messaging.On(r.conn, r.subject(), r.onReport) }

func (r *roster) onReport(s *wire.Saved) {
	if s.Scheduler == r.cfg.Name || api.CheckName("scheduler", s.Scheduler) != nil || len(s.Held) > wire.MaxHeld {
		return
	}
	if s.Ask {
		tasks.Notify(r.asked)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if delete(r.others, s.Scheduler); s.Leaving {
		return
	}
	if len(r.others) >= maxRoster {
		byTime := func(a, b savedAt) int { return a.at.Compare(b.at) }
		delete(r.others, slices.MinFunc(slices.Collect(maps.Values(r.others)), byTime).Scheduler)
	}
	r.others[s.Scheduler] = savedAt{*s, time.Now()}
}

func (r *roster) own() wire.Saved {
	s := r.catalog.Saved()
	if r.deps.Credentials != nil {
		s.Credentials = r.deps.Credentials()
	}
	return s
}

func (r *roster) send(ask bool) {
	s := r.own()
	s.Scheduler, s.Ask = r.cfg.Name, ask
	r.conn.Send(r.subject(), &s)
}

// run reports until ctx is done. A scheduler that shuts down then leaves the roster: it gets the changes that it has
// missed from the coordinator or another scheduler when it starts again.
func (r *roster) run(ctx context.Context) {
	t := time.NewTicker(rosterInterval)
	defer t.Stop()
	for r.send(true); ; r.send(false) {
		select {
		case <-t.C:
		case <-r.asked:
		case <-r.catalog.SavedChanged():
		case <-ctx.Done():
			if r.tasks.Ctx.Err() == nil { // not killed
				r.conn.Send(r.subject(), &wire.Saved{Scheduler: r.cfg.Name, Leaving: true})
			}
			return
		}
	}
}

// await serves admin.Client.Reach for this zone.
func (r *roster) await(ctx context.Context, revision uint64) (states []admin.SchedulerReach, _ error) {
	ctx, cancel := context.WithTimeout(ctx, admin.ReachWait)
	defer cancel()
	candidates := r.candidates(ctx)
	undecided := func(s admin.SchedulerReach) bool { // a candidate may only just have started
		return s.State == admin.ReachPending || s.State == admin.ReachSilent && slices.Contains(candidates, s.Scheduler)
	}
	if states = r.states(time.Now(), candidates, revision); !slices.ContainsFunc(states, undecided) {
		return states, nil
	}
	r.send(true)
	for now := range tasks.Poll(ctx, rosterPollInterval) {
		if states = r.states(now, candidates, revision); !slices.ContainsFunc(states, undecided) {
			break
		}
	}
	return states, nil
}

func (r *roster) candidates(ctx context.Context) []string {
	if r.deps.Candidates == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, candidatesTimeout)
	defer cancel()
	names, err := r.deps.Candidates(ctx)
	if err != nil {
		r.deps.Log.Debug("cannot list the zone's schedulers", "err", err)
	}
	return names
}

// states returns the state of each scheduler, in order of name. A candidate for leader that sends no reports is
// silent.
func (r *roster) states(now time.Time, candidates []string, revision uint64) (out []admin.SchedulerReach) {
	r.mu.Lock()
	maps.DeleteFunc(r.others, func(_ string, s savedAt) bool { return now.Sub(s.at) > rosterExpiry })
	all := maps.Clone(r.others)
	r.mu.Unlock()
	all[r.cfg.Name] = savedAt{r.own(), now}
	names := slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(candidates), maps.Keys(all))))
	for _, name := range slices.Compact(names) {
		s, known := all[name]
		state, silent := admin.ReachPending, !known || now.Sub(s.at) > rosterSilence
		switch {
		case s.Diverged:
			state = admin.ReachDiverged
		case known && s.Revision >= revision:
			state = admin.ReachSaved
		case silent:
			state = admin.ReachSilent
		}
		out = append(out, admin.SchedulerReach{
			Zone: r.cfg.Zone, Scheduler: name, State: state, Held: s.Held, HeldCount: s.HeldCount,
			Credentials: s.Credentials,
		})
	}
	return out
}
