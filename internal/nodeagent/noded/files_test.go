package noded

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

func TestFetchTimeoutLimitsOnlyTimeWithoutProgress(t *testing.T) {
	for mbps, want := range map[float64]error{0.1: nil, 0.001: api.ErrDeadline} {
		synctest.Test(t, func(t *testing.T) {
			cfg, store := DefaultConfig(), memstore.New(1<<30)
			cfg.Dir, cfg.FetchTimeout, cfg.Node.LinkMbps = t.TempDir(), time.Minute, mbps
			code := make([]byte, 2<<20) // nearly three minutes at 0.1 Mbit/s
			fn := &api.Function{Tenant: "t", Artifact: api.SHA256(code)}
			if _, err := store.Put(t.Context(), objectstore.ArtifactKey("t", fn.Artifact), bytes.NewReader(code)); err != nil {
				t.Fatal(err)
			}
			f, err := newFiles(&cfg, &Deps{Store: store}, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			if err := f.fetchArtifact(t.Context(), fn, fetchOptions{}); !errors.Is(err, want) {
				t.Errorf("at %v Mbit/s: error %v, want %v", mbps, err, want)
			}
		})
	}
}
