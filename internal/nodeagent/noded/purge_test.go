package noded

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/fake"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// purge repeats a deletion until the node has completed it.
func (b *bed) purge(d wire.Deletion) {
	b.t.Helper()
	ask, err := wire.Encode(&wire.Purge{Tenants: []wire.Deletion{d}})
	if err != nil {
		b.t.Fatal(err)
	}
	polltest.NoError(b.t, "the node has purged "+d.Tenant, func() error {
		var r wire.Reply
		reply, err := b.bus.Request(b.ctx, wire.SubjectNode("z", "n", "purge"), ask)
		return errors.Join(err, wire.Decode(reply, &r), r.Code.Err(r.Message))
	})
}

func TestPurgeLeavesNothingOfATenant(t *testing.T) {
	b := newBed(t, nil)
	var err error
	b.rt, err = fake.New(fake.Config{
		Sleep: func(ctx context.Context, _ time.Duration) error { return ctx.Err() },
		Act: func(_ *api.Function, c *sandbox.Call) (act fake.Act) {
			if _, _ = fmt.Fprintln(c.Log, "said", c.ID); c.ID == "long" {
				return fake.Hang
			}
			return act
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	b.start()
	in := b.put(objectstore.ObjectKey("t", "in"), "text")
	call := func(id string) {
		b.run(id, func(m *wire.Run) { m.Call.Inputs = []api.Object{api.ObjectOf("t", "in", in.Bytes, in.Digest)} })
	}
	want := func(when string, files, lines int) {
		t.Helper()
		found, err := filepath.Glob(filepath.Join(b.cfg.Dir, "*", "[0-9a-f]*"))
		if logs := b.logs(9); err != nil || len(found) != files || len(logs) != lines {
			t.Fatalf("%s: files %q, %v; logs %+v", when, found, err, logs)
		}
	}
	call("short")
	b.completion("short")
	b.purge(wire.Deletion{Tenant: "other", DeletedMs: 1})
	b.purge(wire.Deletion{Tenant: "t", DeletedMs: 1, Recreated: true})
	want("after deletions of another tenant, and before the node's start", 2, 1)

	call("long")
	for len(b.beat().Running) == 0 {
		continue
	}
	b.purge(wire.Deletion{Tenant: "t", DeletedMs: 2})
	if c := b.completion("long"); c.Outcome != api.OutcomeCanceled {
		t.Errorf("completion %+v", c)
	}
	want("after the deletion", 0, 0)

	call("new")
	b.completion("new")
	b.purge(wire.Deletion{Tenant: "t", DeletedMs: 2})
	want("after its repetition", 2, 1)
	b.purge(wire.Deletion{Tenant: "t", DeletedMs: time.Now().UnixMilli(), Recreated: true})
	want("after a deletion that the node has missed", 2, 0)
}

func TestExitingSandboxOfADeletedTenantPrintsNothing(t *testing.T) {
	l := newLogBuffer()
	l.forget("t", 7)
	l.print("t/f", "n", logSource{box: 7}, time.Now(), "old")
	l.print("t/f", "n", logSource{box: 8}, time.Now(), "new")
	if lines := l.last("t/f", 9); len(lines) != 1 || lines[0].Text != "new" {
		t.Errorf("logs %+v", lines)
	}
}
