package servers

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestOnlyChangedNamesAreRejected(t *testing.T) {
	for _, c := range []struct {
		members, settings string // a member with "?" never ran
		rejected          bool
	}{
		{"a", "renamed", false},
		{"default", "", false},
		{"a b c", "a b c", false},
		{"a b", "a b c", false},
		{"a b ?", "a b c", false},
		{"a b typo?", "a b c", false},
		{"a?", "a b c", false},
		{"a", "a b c", true},
		{"a b c", "a", true},
		{"a b c", "a b d", true},
		{"a b c", "a b c d e", true},
	} {
		var members []*member
		for name := range strings.FieldsSeq(c.members) {
			m := &member{Name: strings.TrimSuffix(name, "?")}
			if m.Name == name {
				m.ClientURLs = []string{"http://old"}
			}
			members = append(members, m)
		}
		cfg := Config{Peers: map[string]string{}}
		for name := range strings.FieldsSeq(c.settings) {
			cfg.Peers[name] = "new"
		}
		if err := cfg.checkNames(members); (err != nil) != c.rejected {
			t.Errorf("from %q to %q: %v", c.members, c.settings, err)
		}
	}
}

func TestOneServerSurvivesAnAttemptToGrow(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log := slog.New(slog.DiscardHandler)
	a := Config{
		Dir: t.TempDir(), Listen: "127.0.0.1", Name: "a", Peers: map[string]string{"a": "127.0.0.1"},
		Ports: Ports{NATS: freePort(t), NATSPeers: freePort(t), Etcd: freePort(t), EtcdPeers: freePort(t)},
	}
	grow := func(cfg Config) {
		cfg.Peers = map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}
		if _, err := Start(ctx, cfg, log); !errors.Is(err, api.ErrInvalid) {
			t.Fatalf("%s as one of three: %v", cfg.Name, err)
		}
	}
	s, err := Start(ctx, a, log)
	must(t, err)
	b := Config{Dir: t.TempDir(), Listen: "127.0.0.2", Name: "b", Ports: a.Ports}
	grow(b)
	if _, err := os.Stat(b.storeDir()); err == nil {
		t.Error("the NATS server of b has started")
	}
	s.Stop()
	grow(a)

	a.Name = "renamed"
	a.Peers = map[string]string{a.Name: a.Listen}
	s, err = Start(ctx, a, log)
	must(t, err)
	s.Stop()
}

func TestReplacementNeedsTheConsentOfTheSurvivors(t *testing.T) {
	const was, is = "127.0.0.3", "127.0.0.9"
	for _, c := range []struct {
		name, here       string
		settings         []string // the address of c at each running survivor
		oldRuns, allowed bool
	}{
		{"dead", is, []string{is, is}, false, true},
		{"same address", was, nil, false, true},
		{"still reachable", is, []string{is, is}, true, false},
		{"partitioned, and a twin starts", is, []string{was, was}, false, false},
		{"one survivor has old settings", is, []string{is, was}, false, false},
		{"no majority", is, []string{is}, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			ports := Ports{Etcd: freePort(t), EtcdPeers: freePort(t)}
			config := func(c string) Config {
				return Config{Name: "c", Ports: ports, Peers: map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": c}}
			}
			serve := func(host string, port int, h http.HandlerFunc) {
				l, err := net.Listen("tcp", address(host, port))
				must(t, err)
				s := &httptest.Server{Listener: l, Config: &http.Server{Handler: h}}
				s.Start()
				t.Cleanup(s.Close)
			}
			old := config(was)
			var members []*member
			for _, name := range []string{"a", "b", "c"} {
				urls := []string{old.url(name, ports.EtcdPeers)}
				members = append(members, &member{Name: name, PeerURLs: urls, ClientURLs: urls})
			}
			for i, setting := range c.settings {
				serve(old.Peers[members[i].Name], ports.Etcd, (&Servers{cfg: config(setting), stored: members}).serveSuccessor)
			}
			if c.oldRuns {
				serve(was, ports.EtcdPeers, http.NotFound)
			}
			cfg := config(c.here)
			if err := cfg.checkJoin(t.Context(), members); (err == nil) != c.allowed {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestRemovedServerStops(t *testing.T) {
	t.Parallel()
	ports := Ports{NATS: freePort(t), NATSPeers: freePort(t), Etcd: freePort(t), EtcdPeers: freePort(t)}
	peers := map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}
	var all [3]*Servers
	var starting errgroup.Group
	for i, name := range []string{"a", "b", "c"} {
		cfg := Config{Dir: t.TempDir(), Listen: peers[name], Name: name, Peers: peers, Ports: ports}
		starting.Go(func() (err error) {
			all[i], err = Start(t.Context(), cfg, slog.New(slog.DiscardHandler))
			return err
		})
	}
	must(t, starting.Wait())
	polltest.Until(t, "c is removed, and reports it", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // a proposal to a removed leader is lost
		defer cancel()
		_, _ = all[0].etcd.Server.RemoveMember(ctx, uint64(all[2].etcd.Server.MemberID())) // rejected at first
		return all[2].Err() != nil
	})
	for _, s := range all {
		s.Stop()
	}
	must(t, errors.Join(all[0].Err(), all[1].Err()))
}

func TestDamagedEtcdDatabaseIsNamed(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	cfg := Config{Dir: t.TempDir()}
	s, err := Start(t.Context(), cfg, log)
	must(t, err)
	s.Stop()
	file := filepath.Join(cfg.Dir, "etcd", "member", "snap", "db")
	intact, err := os.ReadFile(file)
	must(t, err)
	header := intact[:2*os.Getpagesize()]
	for name, content := range map[string][]byte{
		"truncated":     header,
		"zeroed pages":  slices.Concat(header, make([]byte, len(intact))),
		"zeroed header": make([]byte, len(intact)),
	} {
		must(t, os.WriteFile(file, content, 0o600))
		_, err = Start(t.Context(), cfg, log)
		if err == nil || !strings.Contains(err.Error(), "troubleshooting.md") {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

func TestReplacedServerIsRejectedBeforeNATSStarts(t *testing.T) {
	t.Parallel()
	cfg := Config{
		Dir: t.TempDir(), Listen: "127.0.0.3", Name: "c", Peers: map[string]string{"c": "127.0.0.3"},
		Ports: Ports{NATS: freePort(t), NATSPeers: freePort(t), Etcd: freePort(t), EtcdPeers: freePort(t)},
	}
	s, err := Start(t.Context(), cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	id := uint64(s.etcd.Server.MemberID())
	s.Stop()
	cfg.Peers = map[string]string{"a": "127.0.0.1", "c": "127.0.0.3"}
	here := []string{cfg.url("c", cfg.Ports.EtcdPeers)}
	elsewhere := []string{"http://127.0.0.9:1"}
	for name, listed := range map[string]*member{
		"replaced":             {ID: id + 1, Name: "c", PeerURLs: elsewhere},
		"restarted":            {ID: id, Name: "c", PeerURLs: here},
		"moved with its data":  {ID: id, Name: "c", PeerURLs: elsewhere},
		"interrupted rejoin":   {ID: id + 1, Name: "c", PeerURLs: here},
		"another was replaced": {ID: id + 1, Name: "b", PeerURLs: elsewhere},
		"the peer is down":     nil,
	} {
		l, err := net.Listen("tcp", address("127.0.0.1", cfg.Ports.EtcdPeers))
		must(t, err)
		list := func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode([]*member{listed}) }
		peer := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(list)}}
		peer.Start()
		if listed == nil {
			peer.Close()
		}
		_, err = (&Servers{cfg: cfg}).checkMembers(t.Context())
		peer.Close()
		if (err != nil) != (name == "replaced") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
