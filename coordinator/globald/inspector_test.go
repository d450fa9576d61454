package globald

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// inspectNow starts an inspection at once.
func (r *member) inspectNow() {
	r.self.post(func() {
		r.inspector.next = time.Time{}
		r.inspector.startIfDue()
	})
}

// A shared model that has lost parts is not announced again before it is whole. Zones would refuse it each time.
func TestLostPartsLeaveTheSharedModel(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, quick, nil)
	b.offered("y", 1, false)
	b.offered("z", 1, false)
	var version uint64
	polltest.Until(t, "a shared model of both zones", func() bool {
		v, zones := b.newest()
		version = v
		return zones["y"] > 0 && zones["z"] > 0
	})
	b.mu.Lock()
	digest := b.pools[version]
	b.mu.Unlock()
	lost := b.update("y", 1).Trees[0] // the same as in the offer
	if err := errors.Join(
		b.store.Delete(b.ctx, objectstore.PredictorKey(digest)), b.store.Delete(b.ctx, objectstore.PredictorKey(lost)),
	); err != nil {
		t.Fatal(err)
	}
	b.leader().inspectNow()
	polltest.Until(t, "a model without the lost tree", func() bool {
		v, zones := b.newest() // bed has checked that the store has all of it
		return v > version && zones["z"] > 0
	})
}

func TestFunctionsWithoutCodeAreTold(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, quick, nil)
	b.artifact(function("f"))
	if r := b.control(catalog.Command{Kind: catalog.PutFunction, Function: function("f")}); r.Code != api.CodeOK {
		t.Fatal(r)
	}
	told := func() string {
		b.leader().inspectNow()
		r := request[wire.QueryReply](b, wire.SubjectStatus, &wire.Query{Kind: "replicas"})
		var s Status
		if err := json.Unmarshal(r.Data, &s); err != nil {
			t.Fatal(err)
		}
		if c := s.Replicas[0].HealthCheck; c != nil && len(c.Remarks) > 0 {
			return c.Remarks[0].Problem
		}
		return ""
	}
	polltest.Until(t, "a look", func() bool { told(); return b.leader().inspector.missing.Load() != nil })
	if got := told(); got != "" {
		t.Errorf("with its code: %q", got)
	}
	if err := b.store.Delete(b.ctx, b.artifactKey(function("f"))); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "the function is named", func() bool { return strings.HasSuffix(told(), "cannot start them: t/f") })
	b.artifact(function("f"))
	polltest.Until(t, "the function has its code", func() bool { return told() == "" })
}
