package noded

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent/peers"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/objectstore/storetest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// swarm is the files of nodes that share a store with one function.
type swarm struct {
	t     *testing.T
	store objectstore.Store
	fn    *api.Function
	code  []byte
}

func newSwarm(t *testing.T) *swarm {
	t.Helper()
	s := &swarm{t: t, store: memstore.New(1 << 30), code: storetest.Bytes(1, 1<<20)}
	s.fn = &api.Function{Tenant: "t", Artifact: api.SHA256(s.code)}
	_, err := s.store.Put(t.Context(), objectstore.ArtifactKey("t", s.fn.Artifact), bytes.NewReader(s.code))
	s.must(err)
	return s
}

func (s *swarm) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *swarm) node() *files {
	cfg := DefaultConfig()
	cfg.Dir = s.t.TempDir()
	f, err := newFiles(&cfg, &Deps{Store: s.store}, slog.New(slog.DiscardHandler))
	s.must(err)
	f.peers, err = peers.Start(peers.Config{Listen: "127.0.0.1:0"}, peers.Deps{Open: f.open})
	s.must(err)
	s.t.Cleanup(f.peers.Close)
	return f
}

func (s *swarm) permit(source, reader *files) fetchOptions {
	source.peers.Permit(reader.peers.Key, "t", []string{source.artifactPath(s.fn.Artifact)})
	peer := &wire.Peer{Address: source.peers.Address, Key: source.peers.Key}
	return fetchOptions{source: peer, received: new(atomic.Int64)}
}

func TestPeersPassOnAFileWhileItGrows(t *testing.T) {
	s := newSwarm(t)
	a, b, c := s.node(), s.node(), s.node()
	x := &fetch{path: a.artifactPath(s.fn.Artifact), mode: 0o444}
	p, _, err := a.begin(x)
	s.must(err)
	_, err = p.Write(s.code[:len(s.code)/2])
	s.must(err)
	var all errgroup.Group
	last := s.permit(b, c)
	all.Go(func() error { return c.fetchArtifact(t.Context(), s.fn, last) })
	all.Go(func() error { return b.fetchArtifact(t.Context(), s.fn, s.permit(a, b)) })
	polltest.Until(t, "the last node has a part", func() bool { return last.received.Load() > 0 })
	_, err = p.Write(s.code[len(s.code)/2:])
	s.must(a.finish(p, x, err))
	s.must(all.Wait())
	if got, err := os.ReadFile(c.artifactPath(s.fn.Artifact)); err != nil || !bytes.Equal(got, s.code) {
		t.Errorf("got %d bytes: %v", len(got), err)
	}
}

func TestFetchFromAPeerFailsWithoutATrace(t *testing.T) {
	for _, c := range [][2]string{
		{"stranger", "403"}, {"revoked", "403"}, {"impostor", "another server"}, {"wrong", "wrong digest"},
		{"endless", "too large"}, {"stopped", "connect"},
	} {
		t.Run(c[0], func(t *testing.T) {
			t.Parallel()
			s := newSwarm(t)
			source, reader := s.node(), s.node()
			how := s.permit(source, reader)
			switch c[0] {
			case "stranger":
				reader = s.node()
			case "revoked":
				source.peers.Revoke("t")
			case "impostor":
				how.source.Key = reader.peers.Key
			case "wrong":
				s.code[9]++
			case "endless":
				s.code = append(s.code, 0)
			case "stopped":
				source.peers.Close()
			}
			s.must(os.WriteFile(source.artifactPath(s.fn.Artifact), s.code, 0o600))
			err := reader.fetchArtifact(t.Context(), s.fn, how)
			left, _ := os.ReadDir(reader.artifactPath(""))
			if err == nil || !strings.Contains(err.Error(), c[1]) || len(left) > 0 {
				t.Errorf("error %v, and the files %v", err, left)
			}
			s.must(reader.fetchArtifact(t.Context(), s.fn, fetchOptions{}))
		})
	}
}
