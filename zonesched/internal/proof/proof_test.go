package proof

import (
	"math"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func copyOf(b *Book) *Copy {
	c := &Copy{}
	for b.Since(c.Next("t")) != nil {
		c.Apply("t", &wire.Proofs{From: c.Next("t"), List: b.Since(c.Next("t"))})
	}
	return c
}

func TestWithdrawnProofReturns(t *testing.T) {
	var b Book
	b.Succeeded(1, 100, 1)
	b.Failed(1, "a")
	b.Failed(1, "b")
	for i := range probation {
		if p := copyOf(&b).Of("t", 1); p.RunMs > 0 || p.Fails {
			t.Fatalf("after %d successes: %+v", i, p)
		}
		b.Succeeded(1, 100, 1)
	}
	if c := copyOf(&b); c.Of("t", 1).RunMs != 100 || c.Of("other", 1).RunMs != 0 {
		t.Errorf("%+v", c)
	}
}

func TestFailureNeedsTwoZonesAndOutlastsItsEviction(t *testing.T) {
	var b Book
	for i, zone := range []string{"a", "a", "b"} {
		b.Failed(0, zone)
		if copyOf(&b).Of("t", 0).Fails != (i == 2) {
			t.Errorf("failure %d has the wrong effect", i)
		}
	}
	for id := range uint64(maxRoutes) {
		b.Succeeded(id+1, 100, 1)
	}
	b.Succeeded(0, 100, 1)
	if p := copyOf(&b).Of("t", 0); p.RunMs > 0 || len(b.byID) != maxRoutes || len(b.Since(1)) != maxChanges {
		t.Errorf("%+v among %d routes", p, len(b.byID))
	}
}

func TestCopyIgnoresLateAndForeignResponses(t *testing.T) {
	var c Copy
	c.Apply("t", &wire.Proofs{From: 1, List: []wire.Proof{{ID: 1, Seq: 2}}})
	c.Apply("t", &wire.Proofs{From: 1, List: []wire.Proof{{ID: 1, Seq: 1, RunMs: 5}}})
	c.Apply("t", &wire.Proofs{From: 9, List: []wire.Proof{{ID: 1, Seq: 9, RunMs: 5}}})
	if c.Next("t") != 3 || c.Of("t", 1).RunMs != 0 {
		t.Errorf("%+v", c)
	}
}

func TestRatio(t *testing.T) {
	now := time.Unix(1e9, 0)
	for hereMs, want := range map[float64]float64{50: 1, 115: 1, 500: 0.2} {
		var b Book
		var local Local
		for id := range uint64(minRoutes) {
			b.Succeeded(id, 100, 1)
			local.Add(now, "t", id, hereMs)
		}
		c := copyOf(&b)
		c.Compare(now, local)
		if math.Abs(c.Ratio(now)-want) > 0.01 || c.Ratio(now.Add(2*ratioTTL)) != 1 {
			t.Errorf("%v ms here: ratio %v", hereMs, c.Ratio(now))
		}
	}
}

func TestIDFollowsTheRequest(t *testing.T) {
	f := &api.Function{Tenant: "t", Name: "f"}
	want := ID(f, &api.Invocation{HTTP: &api.HTTPRequest{Method: "GET", Target: "/items/1?a=b"}})
	for payload, same := range map[string]bool{
		`{"rawPath":"/items/2","headers":{"http":"x"},"requestContext":{"http":{"method":"GET"}}}`: true,
		`{"rawPath":"/items/2","requestContext":{"http":{"method":"PUT"}}}`:                        false,
		`{"httpMethod":"GET","path":"/items/3"}`:                                                   true,
		`{"httpMethod":"GET","path":"/print"}`:                                                     false,
	} {
		if got := ID(f, &api.Invocation{Payload: []byte(payload), Sketch: &api.Sketch{Route: 7}}); (got == want) != same {
			t.Errorf("%s: want the same ID: %v", payload, same)
		}
	}
}
