package zoned

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/messaging"
)

// replyTo makes the test reply to the queries on a subject.
func (b *bed) replyTo(subject string, reply func(kind string) (string, error)) {
	_, err := b.bus.Subscribe(subject, "", func(m *messaging.Msg) {
		var q wire.Query
		b.must(wire.Decode(m.Data, &q))
		text, err := reply(q.Kind)
		b.send(b.bus, m.Reply, wire.NewQueryReply(&q, []byte(text), err))
	})
	b.must(err)
}

func (b *bed) expectReach(s *instance, revision uint64, want string) {
	b.t.Helper()
	r, err := s.Admin.Reach(b.ctx, revision)
	got := r.Reached
	for _, u := range r.Unreached {
		got = append(got, fmt.Sprintf("%s/%s:%s", u.Zone, u.Scheduler, u.State))
	}
	if strings.Join(got, " ") != want || err != nil {
		b.t.Errorf("revision %d: %v, %v; want %s", revision, got, err, want)
	}
}

func (s *instance) setState(ctx context.Context, state api.TenantState) error {
	_, err := s.Catalog.Deployer().ChangeAccess(ctx, api.KindAccount, "t", "t", "", func(r *api.Resource) error {
		r.Account = &api.Account{State: state}
		return nil
	})
	return err
}

func TestZoneIsReachedWhenAllSchedulersHaveSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		b.replyTo(wire.SubjectStatus, func(string) (string, error) { return `{"zones":[{"Name":"z"}]}`, nil })
		first, second, third := b.scheduler("s1", nil), b.scheduler("s2", nil), b.scheduler("s3", nil)
		b.expectReach(second, 1, "z")
		b.expectReach(second, 2, "z/s1:pending z/s2:pending z/s3:pending")
		third.Kill()
		first.stop()
		first.wait()
		<-time.After(rosterSilence + time.Second)
		b.publish(api.Published{})
		b.expectReach(second, 1, "z")
		b.expectReach(second, 2, "z/s3:silent")
		b.scheduler("s3", nil)
		b.expectReach(second, 2, "z")
	})
}

func TestCutOffSchedulerDoesNotPreventASuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, path := newBed(t), filepath.Join(t.TempDir(), keyring.HubFile)
		b.replyTo(wire.SubjectStatus, func(string) (string, error) {
			return `{"zones":[{"Name":"away","Stale":true},{"Name":"z"}],"forgotten":["gone"]}`, nil
		})
		s := b.scheduler("s1", func(c *Config, d *Deps) {
			c.HubKeyFile = path
			d.Candidates = func(context.Context) ([]string, error) { return []string{"s0", "s1"}, nil }
		})
		b.expectReach(s, 1, "away/:offline gone/:forgotten z/s0:silent")
		fails := func(s *instance, state api.TenantState, want string) {
			t.Helper()
			if err := s.setState(b.ctx, state); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", state, err, want)
			}
		}
		fails(s, api.TenantActive, "has no hub key")
		b.must(keyring.NewHub(keyring.Generate()).Write(path))
		<-time.After(2 * keysInterval)
		b.must(s.setState(b.ctx, api.TenantSuspended))
		fails(b.scheduler("s2", func(c *Config, _ *Deps) { c.HubKeyFile, c.Sched.Site = path, "shop" }),
			api.TenantSuspended, "Use a gateway of the hub")
	})
}
