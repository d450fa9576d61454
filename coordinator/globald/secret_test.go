package globald

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func (b *bed) secret() string {
	return request[wire.CatalogChanges](b, wire.SubjectCatalog, pull("z", 0)).Policy[catalog.SketchSecret]
}

func (b *bed) restartLeader() {
	r := b.leader()
	if err := r.stop(); err != nil {
		b.t.Fatal(err)
	}
	cfg := r.cfg
	cfg.Raft.Bind = cfg.Raft.Peers[r.ID()]
	b.start(cfg, nil)
}

func TestSecretIsMadeOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, nil, nil)
	deploy := func() {
		if r := b.control(catalog.Command{Kind: catalog.PutFunction, Function: function("f")}); r.Code != api.CodeOK {
			t.Fatalf("deploy: %+v", r)
		}
	}
	if b.secret() != "" {
		t.Error("an empty catalog has a secret")
	}
	b.artifact(function("f"))
	deploy()
	first := b.secret()
	b.restartLeader()
	deploy()
	if now := b.secret(); len(first) < 26 || now != first {
		t.Errorf("secret %q, and %q after a restart", first, now)
	}

	// The catalog of an earlier release has functions and no secret.
	b.control(catalog.Command{Kind: catalog.PutPolicy, Policy: map[string]string{catalog.SketchSecret: ""}})
	b.restartLeader()
	polltest.Until(t, "the new leader has made a secret", func() bool { return b.secret() != "" })
	if b.secret() == first {
		t.Error("the secret is not random")
	}
}
