package etcdreg_test

import (
	"context"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/membership"
	"github.com/rubato-faas/rubato/internal/membership/etcdreg"
	"github.com/rubato-faas/rubato/internal/membership/membershiptest"
	"github.com/rubato-faas/rubato/internal/testkit/etcdtest"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
)

// machine is the way to an etcd server whose machine can die: then nothing comes through, and no connection closes.
type machine struct {
	url  string
	dead chan struct{}
}

func newMachine(t *testing.T, server string) *machine {
	t.Helper()
	to, err := url.Parse(server)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{url: "http://" + l.Addr().String(), dead: make(chan struct{})}
	ctx, end := context.WithCancel(context.Background())
	var all sync.WaitGroup
	forward := func(to, from net.Conn) {
		defer func() { _ = to.Close() }()
		buf := make([]byte, 32<<10)
		for {
			n, err := from.Read(buf)
			select {
			case <-m.dead:
				<-ctx.Done()
				return
			default:
			}
			if err != nil {
				return
			}
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
	}
	all.Go(func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to.Host)
			if err != nil {
				_ = in.Close()
				continue
			}
			context.AfterFunc(ctx, func() { _, _ = in.Close(), out.Close() })
			all.Go(func() { forward(out, in) })
			all.Go(func() { forward(in, out) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		end()
		all.Wait()
	})
	return m
}

// The machine of the etcd server that a standby's watch uses dies together with the zone's leader. The standby hears
// nothing of the next election. It reads it, since the leader is silent, although every second request is lost.
func TestWatchedMachineDies(t *testing.T) {
	t.Parallel() // it mostly waits
	for name, ask := range map[string]func(context.Context, membership.Elector, membership.Leadership) error{
		"depose": func(ctx context.Context, e membership.Elector, l membership.Leadership) error {
			_, err := e.Depose(ctx, l)
			return err
		},
		"latest": func(ctx context.Context, e membership.Elector, _ membership.Leadership) error {
			_, err := e.Latest(ctx)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := etcdtest.Start(t)
			m := newMachine(t, server)
			client := dial(t, m.url)
			etcd := dial(t, server)
			direct := harness(etcd)
			a := direct.Start(t, "z", "a")
			first := a.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
			b := direct.Start(t, "z", "b")
			b.Until("the leader", func(l membership.Leadership) bool { return l == named(first) })
			c := harness(client).Start(t, "z", "c")
			c.Until("the leader", func(l membership.Leadership) bool { return l == named(first) })
			client.SetEndpoints(m.url, server) // the watch stays where it is
			for range 20 {                     // until the client uses both
				if _, err := c.Elector.Latest(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			close(m.dead)
			direct.Lose(t, "z", "a")
			next := b.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
			ctx, cancel := context.WithTimeout(t.Context(), membershiptest.Lease)
			defer cancel()
			for range 4 {
				if err := ask(ctx, c.Elector, first); err != nil {
					t.Errorf("a request was lost with the machine: %v", err)
				}
			}
			c.Until("the next leader", func(l membership.Leadership) bool { return l == named(next) })
			lease := leaseOf(t, etcd, "c")
			c.Stop()
			if left, err := etcd.TimeToLive(t.Context(), lease); err != nil || left.TTL != -1 {
				t.Errorf("a candidate that stops leaves its lease behind: %+v, %v", left, err)
			}
		})
	}
}

// Three of four requests in a row reach a dead machine, which also happens with one dead server if other requests share
// the client's rotation. The leader keeps its lease, and a new standby gets its key.
func TestElectionOutlastsDeadMachines(t *testing.T) {
	t.Parallel() // it mostly waits
	server := etcdtest.Start(t)
	machines := []*machine{newMachine(t, server), newMachine(t, server), newMachine(t, server)}
	dialAll := func() *clientv3.Client {
		client := dial(t, server)
		client.SetEndpoints(server, machines[0].url, machines[1].url, machines[2].url)
		for range 200 { // until the client uses all four
			_, err := client.Get(t.Context(), "key")
			if err != nil {
				t.Fatal(err)
			}
		}
		return client
	}
	leaderClient := dialAll()
	standbyClient := dialAll()
	a := harness(leaderClient).Start(t, "z", "a")
	first := a.Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	for _, m := range machines {
		close(m.dead)
	}

	settle(2 * membershiptest.Lease)
	latest, err := harness(dial(t, server)).Elector(t, "z", "observer").Latest(t.Context())
	if err != nil || latest != first.Epoch {
		t.Fatalf("the leader had the epoch %v, and etcd has %v, %v", first.Epoch, latest, err)
	}
	b := harness(standbyClient).Start(t, "z", "b")
	b.Until("the leader", func(l membership.Leadership) bool { return l == named(first) })
}

// The server executes all requests, but every second response is lost. A candidate of a joined site, which also stores
// a generation, must lead in its first session, with the key that its first attempt has created.
func TestLostResponsesCostNoSession(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	loseHalf := func(
		ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		lost := requests.Add(1)%2 == 1
		err := invoke(ctx, method, req, reply, conn, opts...)
		if lost {
			<-ctx.Done()
			return ctx.Err()
		}
		return err
	}
	client := dial(t, etcdtest.Start(t), grpc.WithChainUnaryInterceptor(loseHalf))
	log, lines := logtest.New()
	cfg := config("z", "a")
	cfg.Log = log
	cfg.NextGeneration = func(context.Context) (uint64, error) { return 9, nil }
	registry, err := etcdreg.New(client, cfg)
	if err != nil {
		t.Fatal(err)
	}
	h := harness(client)
	h.Elector = func(*testing.T, string, string) membership.Elector { return registry }

	first := h.Start(t, "z", "a").Until("leadership", func(l membership.Leadership) bool { return l.Mine })
	// An empty etcd has the revision 1, and the generation takes the next one.
	if want := (api.Epoch{Generation: 9, Revision: 3}); first.Epoch != want {
		t.Errorf("leads with the epoch %v, want %v", first.Epoch, want)
	}
	if len(lines) > 0 {
		t.Error(<-lines)
	}
}

func leaseOf(t *testing.T, etcd *clientv3.Client, candidate string) clientv3.LeaseID {
	t.Helper()
	resp, err := etcd.Get(t.Context(), "/rubato/leaders/z/", clientv3.WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range resp.Kvs {
		if string(kv.Value) == candidate {
			return clientv3.LeaseID(kv.Lease)
		}
	}
	t.Fatalf("%s has no key: %v", candidate, resp.Kvs)
	return 0
}

// named is how others see a leadership.
func named(l membership.Leadership) membership.Leadership {
	l.Mine = false
	return l
}
