package globald

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
)

func TestTheLeaderKnowsWhichReplicasAnswer(t *testing.T) {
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
	var raw []byte
	b.until("an answer", func() bool { // a new leader subscribes a moment later
		raw, err = b.bus.Request(b.ctx, wire.SubjectStatus, ask)
		return !errors.Is(err, messaging.ErrNoResponders)
	})
	var r wire.QueryReply
	var s Status
	if err := errors.Join(err, wire.Decode(raw, &r), json.Unmarshal(r.Data, &s)); err != nil {
		t.Fatal(err)
	}
	if len(s.Replicas) != 3 || s.UnixMs == 0 {
		t.Errorf("status %+v: want three replicas and a clock", s)
	}
	for _, is := range s.Replicas {
		if (is.Checkup == nil) != (is.Name == dead) {
			t.Errorf("replica %s, where %s is dead: %+v", is.Name, dead, is.Checkup)
		}
	}
}

// TestOldReplicasAreNamed: the leader asks the others before it writes a new version of the log.
func TestOldReplicasAreNamed(t *testing.T) {
	b := newBed(t, 1, nil, nil)
	bus := b.hub.Connect()
	defer func() { _ = bus.Close() }()
	answers := map[string]wire.Checkup{"new": {LogVersion: 2}, "old": {Version: "v1"}}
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
	if err := lead.checkReaders(b.ctx, 2, []string{lead.ID(), "new"}); err != nil {
		t.Errorf("with a new replica: %v", err)
	}
	err := lead.checkReaders(b.ctx, 2, []string{lead.ID(), "new", "old", "away"})
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "Upgrade: old.") ||
		!strings.Contains(err.Error(), "upgrade them: away.") {
		t.Errorf("with an old one and one that is away: %v", err)
	}
}
