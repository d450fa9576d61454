package globald

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
)

func TestTheLeaderKnowsWhichReplicasAnswer(t *testing.T) {
	t.Parallel()
	b := newBed(t, 3, nil, nil)
	lead, dead := b.leader(), ""
	for _, r := range b.replicas {
		if r != lead {
			if err := r.kill(); err != nil {
				t.Fatal(err)
			}
			dead = r.ID()
			break
		}
	}
	ask, err := wire.Encode(&wire.Query{Kind: "replicas"})
	if err != nil {
		t.Fatal(err)
	}
	var s Status
	// On a busy machine, one can reply too late.
	polltest.Until(t, "the leader reports the replicas that live", func() bool {
		raw, err := b.bus.Request(b.ctx, wire.SubjectStatus, ask)
		var r wire.QueryReply
		s = Status{}
		return errors.Join(err, wire.Decode(raw, &r), json.Unmarshal(r.Data, &s)) == nil &&
			!slices.ContainsFunc(s.Replicas, func(is Replica) bool {
				return (is.HealthCheck == nil) != (is.Name == dead)
			})
	})
	if len(s.Replicas) != 3 || s.UnixMs == 0 {
		t.Errorf("status %+v: want three replicas and a clock", s)
	}
}

// TestOldReplicasAreNamed: the leader asks the others before it writes a new version of the log.
func TestOldReplicasAreNamed(t *testing.T) { synctest.Test(t, oldReplicasAreNamed) }

func oldReplicasAreNamed(t *testing.T) {
	b := newBed(t, 1, nil, nil)
	bus := b.hub.Connect()
	defer func() { _ = bus.Close() }()
	answers := map[string]wire.HealthCheck{"new": {LogVersion: 11}, "old": {LogVersion: 10}, "ancient": {LogVersion: 9}}
	if _, err := bus.Subscribe(wire.SubjectAnnounce, "", func(m *messaging.Msg) {
		var a wire.Announce
		if err := wire.Decode(m.Data, &a); err != nil {
			t.Error(err)
		}
		if c, ok := answers[a.Ask]; ok {
			raw, err := wire.Encode(&c)
			if err = errors.Join(err, bus.Publish(m.Reply, raw)); err != nil {
				t.Error(err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	lead := b.leader()
	if err := lead.peers.checkReaders(b.ctx, 11, []string{lead.ID(), "new"}); err != nil {
		t.Errorf("with a new replica: %v", err)
	}
	err := lead.peers.checkReaders(b.ctx, 11, []string{lead.ID(), "new", "old", "away"})
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "Upgrade: old.") ||
		!strings.Contains(err.Error(), "upgrade them: away.") {
		t.Errorf("with an old one and one that is away: %v", err)
	}
	if err := lead.peers.checkReaders(b.ctx, 10, []string{lead.ID(), "old", "away"}); err != nil {
		t.Errorf("a version that all supported releases read: %v", err)
	}
	err = lead.peers.checkReaders(b.ctx, 10, []string{lead.ID(), "ancient"})
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "coordinator ancient runs a release older") {
		t.Errorf("with an unsupported release: %v", err)
	}
}
