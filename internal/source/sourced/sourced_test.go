package sourced

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/internal/source"
)

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) { test(t, newWorld(t)) })
}

func TestPauseAndSuspensionKeepTheConsumer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, _ := w.lead()
		if s, _ := m.Await(t.Context(), readings()); s.State != api.SourceRunning {
			t.Fatalf("Await: %+v", s)
		}
		w.put(func(s *api.EventSource) { s.Paused = true })
		w.after(time.Second)
		w.publish("a", "1", "2")
		w.after(time.Minute)
		if s := expect(t, m, api.SourcePaused, ""); s.Lag != 2 {
			t.Errorf("lag %d, want 2", s.Lag)
		}
		w.change(func() { w.account = &api.Account{State: api.TenantSuspended} })
		w.put(func(*api.EventSource) {})
		w.after(time.Minute)
		expect(t, m, api.SourceSuspended, "")
		w.change(func() { w.account = nil })
		w.after(5*time.Second, "1", "2")
		if s := expect(t, m, api.SourceRunning, ""); s.Lag != 0 || s.Delivered != 2 || s.Rate != 0.2 || len(w.opened) != 1 {
			t.Errorf("%+v after %d consumers", s, len(w.opened))
		}
	})
}

func TestCallsOfOneMillisecondHaveDifferentIDs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.put(func(s *api.EventSource) { s.BatchSize = 1 })
		w.publish("a", "x", "y", "z")
		w.lead()
		w.after(time.Second, "x", "y", "z")
	})
}

func TestSuccessorWaitsOnlyInBusyLanes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		forwarded := source.CallID(strings.Repeat("0", 26), "abcd1234", source.LaneOf("away"))
		_, stop := w.lead()
		w.publish("slow", "1m", "behind")
		w.after(time.Second)
		stop()
		w.do(func() { w.running[forwarded], w.unreported = "core", true })
		w.publish("free", "free")
		w.publish("away", "away")
		w.lead()
		w.after(time.Second)
		w.do(func() { w.unreported = false })
		w.after(time.Second, "free")
		w.do(func() { delete(w.running, forwarded) })
		w.after(time.Second, "away")
		w.after(time.Minute, "1m", "behind")
		w.after(time.Minute, "1m", "behind")
	})
}

func TestDrainCommitsSoThatNothingRepeats(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, _ := w.lead()
		w.publish("a", "1s")
		w.after(time.Second / 2)
		w.publish("a", "next")
		m.Drain(t.Context())
		w.after(time.Minute, "1s")
		w.lead()
		w.after(time.Minute, "next")
	})
}

// The position can pass "other" only after "behind", which waits for its lane when the consumer is told to stop.
func TestLanesCatchUpBeforeAConsumerCloses(t *testing.T) {
	for name, c := range map[string]struct {
		stop    func(*world, *Manager)
		handled []string
	}{
		"shutdown": {func(w *world, m *Manager) { m.Drain(w.t.Context()); w.lead() }, []string{"1s", "behind", "last"}},
		"change": {
			func(w *world, _ *Manager) { w.put(func(s *api.EventSource) { s.BatchSize = 7 }) },
			[]string{"1s", "behind", "last"},
		},
		"deletion": {func(w *world, _ *Manager) { w.change(func() { clear(w.resources) }) }, []string{"1s"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				m, _ := w.lead()
				w.publish("a", "1s")
				w.after(time.Second / 4)
				w.publish("a", "behind")
				w.publish("b", "other")
				w.publish("a", "last")
				w.after(time.Second/4, "other")
				c.stop(w, m)
				w.after(time.Minute, c.handled...)
			})
		})
	}
}

func TestChangeReopensWithoutRepeats(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, _ := w.lead()
		w.publish("a", "1s")
		w.after(time.Second / 2)
		w.put(func(s *api.EventSource) { s.Secret = "login" })
		w.after(time.Minute, "1s")
		secret := api.Resource{Kind: api.KindSecret, Tenant: "acme", Name: "login", Rev: 9}
		w.change(func() { w.resources[secret.Key()] = secret })
		w.after(time.Minute)
		s, last := expect(t, m, api.SourceRunning, ""), w.opened[len(w.opened)-1]
		if len(w.opened) != 3 || s.Delivered != 1 || last.Password != "value of login" ||
			last.ClientID != "rubato_acme_readings_abcd1234_edge" {
			t.Errorf("%+v after %d consumers, the last with %+v", s, len(w.opened), last)
		}
	})
}

func TestRepeatedMessageBecomesOneDeadLetter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, stop := w.lead()
		w.publish("a", "bad", "behind")
		w.after(time.Minute)
		expect(t, m, api.SourceBackoff, "boom. Fix the function")
		if n, err := m.SkipFailing(t.Context(), readings()); n != 1 || err != nil {
			t.Fatalf("skipped %d: %v", n, err)
		}
		w.after(time.Second, "behind")
		stop()
		w.do(func() { w.committed = 0 })
		w.lead()
		w.after(time.Second)
		w.publish("b", "other")
		w.after(time.Minute, "other", "behind")
		letters, _, err := w.letters.List(t.Context(), deadletter.Filter{Tenant: "acme", Function: "detect"}, "", 10)
		if err != nil || len(letters) != 1 || letters[0].Reason != "boom (message abcd1234-edge-0 of source readings)" {
			t.Fatalf("%+v: %v", letters, err)
		}
		var resent queue
		_, err = w.letters.Resend(t.Context(), &resent, "acme", letters[0].ID, false)
		if err != nil || !strings.Contains(string(resent.Payload), `"data":"bad"`) || !resent.Async || !resent.Batch {
			t.Errorf("resent as %+v: %v", resent, err)
		}
	})
}

func TestBrokerErrors(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.openErr = fmt.Errorf("%w: wrong password", api.ErrInvalid)
		m, _ := w.lead()
		w.after(time.Minute)
		expect(t, m, api.SourceDisconnected, "wrong password")
		if _, err := m.Check(t.Context(), readings()); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("Check: %v", err)
		}
		w.do(func() { w.openErr, w.state.Err = nil, fmt.Errorf("%w: no route", api.ErrUnavailable) })
		w.after(time.Minute)
		if expect(t, m, api.SourceDisconnected, "no route"); len(w.opened) != 1 {
			t.Errorf("%d consumers, although the first reconnects by itself", len(w.opened))
		}
		w.do(func() { w.state.Err = fmt.Errorf("%w: expired certificate", api.ErrInvalid) })
		w.after(15 * time.Second)
		w.do(func() { w.state.Err, w.state.SpoolFull = nil, true })
		s := expect(t, m, api.SourceRunning, "The spool is full")
		if len(w.opened) != 2 || s.LastError != "expired certificate" {
			t.Errorf("%+v after %d consumers", s, len(w.opened))
		}
	})
}

func TestEarlierOutageDoesNotDelayAReconnect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.openErr = api.ErrUnavailable
		m, _ := w.lead()
		w.after(time.Minute)
		w.do(func() { w.openErr = nil })
		for m.Statuses("")[0].State != api.SourceRunning {
			w.after(10 * time.Millisecond)
		}
		w.after(3 * sampleInterval / 2)
		w.do(func() { w.state.Err, w.state.Failed = api.ErrUnavailable, true })
		w.after(sampleInterval)
		w.do(func() {
			if len(w.opened) != 2 {
				t.Errorf("%d consumers, want 2", len(w.opened))
			}
		})
	})
}

func TestOnlyALeaderReplacesAFailedConsumer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.put(func(s *api.EventSource) { s.Paused = true }) // so no fetch reports the failure
		m, _ := w.lead()
		w.after(time.Second)
		w.do(func() { w.replaced, w.state.Err, w.state.Failed = true, api.ErrUnavailable, true })
		w.after(time.Minute)
		w.do(func() {
			if w.replaced, w.state.Err, w.state.Failed = false, nil, false; len(w.opened) != 1 {
				t.Errorf("%d consumers after the term, want 1", len(w.opened))
			}
		})
		w.after(time.Minute)
		if expect(t, m, api.SourcePaused, ""); len(w.opened) != 2 {
			t.Errorf("%d consumers, want 2", len(w.opened))
		}
	})
}

func TestOnlyACommittedDeletionReachesTheBroker(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		m, _ := w.lead()
		w.after(time.Second)
		w.change(func() { clear(w.resources); w.syncErr = api.ErrCutOff })
		w.after(time.Minute)
		if err := m.Sweep(t.Context()); !errors.Is(err, api.ErrCutOff) {
			t.Errorf("Sweep: %v", err)
		}
		w.put(func(*api.EventSource) {})
		w.do(func() { w.syncErr = nil })
		w.after(time.Hour)
		if expect(t, m, api.SourceRunning, ""); w.deleted != 0 || w.swept {
			t.Fatal("an outdated catalog has deleted the source's messages")
		}
		w.change(func() { clear(w.resources) })
		if w.after(time.Second); w.deleted != 1 || len(m.Statuses("")) != 0 {
			t.Errorf("%d deletions, with %+v", w.deleted, m.Statuses(""))
		}
		if w.after(sweepInterval); !w.swept {
			t.Error("the spool stays")
		}
	})
}

func TestWhichZonesConsume(t *testing.T) {
	elsewhere := []string{"core"}
	for name, c := range map[string]struct {
		zone, broker  string
		sites, limits []string
		state         api.SourceState // "" if the zone does not list it
		problem       string
	}{
		"other zone":          {"core", "plant", nil, nil, "", ""},
		"no broker":           {"edge", "other", nil, nil, api.SourceDisconnected, "no broker other"},
		"pinned":              {"edge", "plant", elsewhere, nil, api.SourceDisconnected, "--only-zone"},
		"limited":             {"edge", "plant", nil, elsewhere, api.SourceDisconnected, "limited to zone core"},
		"all":                 {api.AllZones, "plant", nil, nil, api.SourceRunning, ""},
		"all, but no broker":  {api.AllZones, "other", nil, nil, "", ""},
		"all, but pinned":     {api.AllZones, "plant", elsewhere, nil, "", ""},
		"all, but not tenant": {api.AllZones, "plant", nil, elsewhere, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sites = c.sites
				w.account = &api.Account{State: api.TenantActive, Limits: api.TenantLimits{Zones: c.limits}}
				w.put(func(s *api.EventSource) { s.Zone, s.Broker = c.zone, c.broker })
				m, _ := w.lead()
				if w.after(time.Minute); c.state != "" {
					expect(t, m, c.state, c.problem)
				} else if all := m.Statuses(""); len(all) > 0 {
					t.Errorf("listed: %+v", all)
				}
				if consumes := len(w.opened) > 0; consumes != (c.state == api.SourceRunning) {
					t.Errorf("consumes: %v", consumes)
				}
			})
		})
	}
}

func TestRemovalContinuesAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, stop := w.lead()
		synctest.Wait()
		w.change(func() { w.resources, w.syncErr = nil, api.ErrUnavailable })
		tasks.Sleep(t.Context(), time.Hour)
		stop()
		w.tasks.Close()
		w.tasks, w.syncErr = tasks.NewGroup(), nil
		t.Cleanup(w.tasks.Close)
		m, _ := w.lead()
		for range 2 {
			m.ResumeRemovals()
			synctest.Wait()
		}
		if w.deleted != 1 {
			t.Errorf("deleted %d times", w.deleted)
		}
	})
}

func TestLossIsAProblemForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		m, _ := w.lead()
		synctest.Wait()
		w.opened[0].ReportLoss("no session")
		for _, problem := range []bool{true, false} {
			if s := m.Statuses("")[0]; s.LastLoss != "no session" ||
				strings.Contains(s.Problem, s.LastLoss) != problem {
				t.Errorf("status %+v", s)
			}
			if problem {
				tasks.Sleep(t.Context(), lossShownFor)
			}
		}
	})
}
