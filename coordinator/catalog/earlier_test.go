package catalog

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/rubato-faas/rubato/api"
)

func TestEarlierVersionsAreKeptOutsideOfQuotas(t *testing.T) {
	with, without := newScript(t), newScript(t)
	for range 12 {
		with.ok(Command{Kind: PutFunction, Function: function("acme", "f"), KeepEarlier: true})
		without.ok(Command{Kind: PutFunction, Function: function("acme", "f")})
	}
	if with.c.Usage("acme") != without.c.Usage("acme") {
		t.Errorf("usage %+v, want %+v", with.c.Usage("acme"), without.c.Usage("acme"))
	}
	rapid.Check(t, func(t *rapid.T) {
		restored := roundTrip(t, with.c)
		kept := restored.Function("acme", "f").History()
		if len(kept) != 10 || kept[0].Version != 3 || restored.earlierBytes != with.c.earlierBytes {
			t.Fatalf("kept %v", kept)
		}
	})
	with.refused(api.CodeNotFound, Command{Kind: PublishVersion, Tenant: "acme", Name: "f", Target: 3})

	with.c.earlierBytes += maxEarlierBytes // as if other functions had them
	with.ok(Command{Kind: PutFunction, Function: function("acme", "f"), KeepEarlier: true})
	if kept := with.c.Function("acme", "f").Earlier; len(kept) > 0 {
		t.Errorf("%d earlier versions beyond the limit", len(kept))
	}
}
