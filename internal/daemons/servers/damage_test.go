package servers

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/internal/daemons/servers/fsck"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

var threePeers = map[string]string{"a": "127.0.0.1", "b": "127.0.0.2", "c": "127.0.0.3"}

// jobs is the number of messages in a test's streams.
const jobs = 40

// machine has servers that start in the background.
type machine struct {
	t       *testing.T
	cfg     Config
	running atomic.Pointer[Servers]
	reason  atomic.Value // the last one why NATS waits
	stop    func()
}

func (m *machine) start() {
	ctx, cancel := context.WithCancel(m.t.Context())
	m.reason.Store("")
	m.cfg.Waiting = func(reason string) { m.reason.Store(reason) }
	var starting sync.WaitGroup
	starting.Go(func() {
		s, err := Start(ctx, m.cfg, slog.New(slog.NewTextHandler(m.t.Output(), nil)).With("machine", m.cfg.Name))
		if err != nil && ctx.Err() == nil {
			m.t.Error(err)
		}
		m.running.Store(s)
	})
	m.stop = sync.OnceFunc(func() {
		cancel()
		starting.Wait()
		if s := m.running.Swap(nil); s != nil {
			s.Stop()
		}
	})
	m.t.Cleanup(m.stop)
}

func (m *machine) servers() *Servers {
	m.t.Helper()
	polltest.Until(m.t, m.cfg.Name+" has started", func() bool { return m.running.Load() != nil })
	return m.running.Load()
}

// retry repeats a request until it succeeds. Requests are lost during elections.
func (m *machine) retry(request func(context.Context, jetstream.JetStream) error) {
	m.t.Helper()
	nc, err := nats.Connect(m.servers().NATSURL)
	must(m.t, err)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must(m.t, err)
	polltest.NoError(m.t, "JetStream replies", func() error {
		ctx, cancel := context.WithTimeout(m.t.Context(), time.Second)
		defer cancel()
		return request(ctx, js)
	})
}

func (m *machine) publish(stream string, i int) {
	m.t.Helper()
	m.retry(func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.Publish(ctx, stream, fmt.Appendf(nil, "job-%03d", i), jetstream.WithMsgID(fmt.Sprint(i)))
		return err
	})
}

func (m *machine) fill(stream string, replicas int) {
	m.retry(func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Replicas: replicas, Duplicates: time.Hour})
		return err
	})
	for i := range jobs {
		m.publish(stream, i)
	}
}

// holds waits until the machine's own replica has n messages.
func (m *machine) holds(stream string, n uint64) {
	m.t.Helper()
	polltest.NoError(m.t, m.cfg.Name+" has the messages", func() error {
		if r := replicaStates(m.servers().NATS.current.Load())[stream]; r.Messages != n {
			return fmt.Errorf("%+v, want %d", r, n)
		}
		return nil
	})
}

const jobsBlock = "$G/streams/jobs/msgs/1.blk"

func flip(content []byte) []byte {
	return bytes.Replace(content, []byte("job-020"), []byte("kob-020"), 1)
}
func truncate(content []byte) []byte { return content[:len(content)/2] }

// damage changes the files of the store that match a pattern.
func (m *machine) damage(pattern string, change func([]byte) []byte) {
	m.t.Helper()
	files, _ := filepath.Glob(filepath.Join(m.cfg.storeDir(), pattern))
	if len(files) == 0 {
		m.t.Fatalf("no file %s", pattern)
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		must(m.t, err)
		must(m.t, os.WriteFile(file, change(content), 0o600))
	}
}

func (m *machine) keptFlippedBlock() {
	m.t.Helper()
	files, _ := filepath.Glob(filepath.Join(m.cfg.damagedDir(), "*", jobsBlock))
	if len(files) != 1 {
		m.t.Fatalf("kept %q, want one block", files)
	}
	if content, _ := os.ReadFile(files[0]); !bytes.Contains(content, []byte("kob-020")) {
		m.t.Error("the kept block is not the damaged one")
	}
}

// reports waits until doctor would say this about the machine.
func (m *machine) reports(text string) {
	m.t.Helper()
	polltest.NoError(m.t, text, func() error {
		if got := fmt.Sprint(m.cfg.Inspect(m.t.Context())[m.cfg.Name]); !strings.Contains(got, text) {
			return fmt.Errorf("remarks %s", got)
		}
		return nil
	})
}

func (m *machine) waits() {
	m.t.Helper()
	m.reports("the other replicas of jobs have no leader")
	if _, err := os.Stat(m.cfg.damagedDir()); err == nil || m.running.Load() != nil || m.reason.Load() == "" {
		m.t.Fatalf("%s does not wait with its data in place", m.cfg.Name)
	}
}

// threeMachines starts a cluster with the stream "jobs".
func threeMachines(t *testing.T) (a, b, c *machine) {
	t.Parallel()
	ports := Ports{NATS: freePort(t), NATSPeers: freePort(t), Etcd: freePort(t), EtcdPeers: freePort(t)}
	create := func(name string) *machine {
		m := &machine{t: t, cfg: Config{Name: name, Listen: threePeers[name], Peers: threePeers, Ports: ports}}
		m.cfg.Dir = t.TempDir()
		m.start()
		return m
	}
	a, b, c = create("a"), create("b"), create("c")
	a.fill("jobs", 3)
	allHold(jobs, a, b, c)
	return a, b, c
}

func allHold(n uint64, machines ...*machine) {
	for _, m := range machines {
		m.t.Helper()
		m.holds("jobs", n)
	}
}

func TestDamagedReplicaIsReplaced(t *testing.T) {
	a, b, c := threeMachines(t)
	for i := range 3 { // one on each server
		a.fill(fmt.Sprint("single", i), 1)
	}
	if got := a.cfg.Inspect(t.Context()); len(got) > 0 {
		t.Errorf("remarks about a healthy cluster: %v", got)
	}
	c.stop()
	c.damage(jobsBlock, flip)
	c.start()
	c.holds("jobs", jobs)
	c.keptFlippedBlock()
	c.reports("set damaged data aside")

	c.stop()
	c.damage("*/_js_/_meta_/snapshots/*", truncate)
	c.start()
	c.reports(fsck.MetaGroup + replacedSuffix)
	a.publish("jobs", jobs)
	allHold(jobs+1, a, b, c)
	for i := range 3 {
		a.publish(fmt.Sprint("single", i), jobs)
		a.retry(func(_ context.Context, js jetstream.JetStream) error {
			has(t, js, fmt.Sprint("single", i), jobs+1)
			return nil
		})
	}
}

func TestTwoDamagedDisksWaitForTheOperator(t *testing.T) {
	a, b, c := threeMachines(t)
	b.stop()
	c.stop()
	b.damage(jobsBlock, flip)
	c.damage(jobsBlock, truncate)
	b.start()
	c.start()
	b.waits()
	c.waits()
	for _, m := range []*machine{b, c} {
		m.stop()
		m.cfg.OnDamage = DamageReplace
		m.start()
	}
	a.publish("jobs", jobs)
	allHold(jobs+1, a, b, c)
	b.keptFlippedBlock()
	b.reports("runs with on_damage replace")
}

func TestSalvagedReplicaDiffersUntilItIsReplaced(t *testing.T) {
	a, b, c := threeMachines(t)
	c.stop()
	c.damage(jobsBlock, flip)
	c.cfg.OnDamage = DamageSalvage
	c.start()
	c.holds("jobs", jobs-1)
	c.keptFlippedBlock()
	c.reports("lacks messages of stream jobs")

	c.stop() // as that remark advises
	must(t, os.Rename(filepath.Join(c.cfg.storeDir(), "$G/streams/jobs"), filepath.Join(t.TempDir(), "jobs")))
	c.cfg.OnDamage = DamageWait
	c.start()
	allHold(jobs, a, b, c)
}

func TestForcedStartWithoutMetadataKeepsAllStreams(t *testing.T) {
	_, _, c := threeMachines(t)
	c.stop()
	c.damage("*/_js_/_meta_/snapshots/*", truncate)
	c.cfg.OnDamage = DamageSalvage
	c.start()
	c.holds("jobs", jobs)
	if kept, _ := filepath.Glob(filepath.Join(c.cfg.damagedDir(), "*", jobsBlock)); len(kept) != 1 {
		t.Errorf("kept %q, want one block", kept)
	}
}

func TestAllDisksDamaged(t *testing.T) {
	a, b, c := threeMachines(t)
	for _, m := range []*machine{a, b, c} {
		m.stop()
		m.damage(jobsBlock, flip)
		m.cfg.OnDamage = DamageSalvage
	}
	c.damage("*/_js_/S-*/snapshots/*", truncate)
	a.start()
	b.start()
	c.start()
	a.publish("jobs", jobs)
	allHold(jobs, a, b, c) // one lost, one new
}

func TestDamageAfterAPowerCutOfAllMachines(t *testing.T) {
	a, b, c := threeMachines(t)
	for i := range jobs { // after any snapshot of the new group
		a.publish("jobs", jobs+i)
	}
	allHold(2*jobs, a, b, c)
	images := map[*machine]string{}
	for _, m := range []*machine{a, b, c} {
		polltest.NoError(t, "a copy of the running server's files", func() error {
			images[m] = t.TempDir()
			return os.CopyFS(images[m], os.DirFS(m.cfg.storeDir()))
		})
	}
	for m, image := range images {
		m.stop()
		must(t, os.RemoveAll(m.cfg.storeDir()))
		must(t, os.Rename(image, m.cfg.storeDir()))
	}
	// The end of the stream was not synced, and its log was in the middle of an append. Neither is damage.
	const logBlock = "*/_js_/S-*/msgs/*.blk"
	a.damage(jobsBlock, func(content []byte) []byte { return content[:len(content)-1000] })
	b.damage(jobsBlock, func(content []byte) []byte {
		clear(content[len(content)-1024:][:512])
		return content
	})
	b.damage(logBlock, func(content []byte) []byte { return append(content, content[:25]...) })
	c.damage(logBlock, func(content []byte) []byte { return content[:len(content)-1000] })
	c.start()
	a.start()
	a.servers()
	c.waits()
	b.start()
	c.reports("set damaged data aside")
	a.publish("jobs", 2*jobs)
	allHold(2*jobs+1, a, b, c)
	if got := append(a.servers().remarks(), b.servers().remarks()...); len(got) > 0 {
		t.Errorf("remarks about intact servers: %v", got)
	}
}

func TestSingleServerKeepsACopyAndStarts(t *testing.T) {
	t.Parallel()
	m := &machine{t: t, cfg: Loopback(t.TempDir())}
	m.start()
	m.fill("jobs", 1)
	m.stop()
	m.damage(jobsBlock, flip)
	for range 2 { // the second start finds nothing new
		m.start()
		m.holds("jobs", jobs-1)
		m.keptFlippedBlock()
		if got := fmt.Sprint(m.servers().Inspect(t.Context())); !strings.Contains(got, "true false started with damaged") {
			t.Errorf("remarks %s", got)
		}
		m.stop()
	}
	m.damage("$G/streams/jobs/meta.inf", truncate)
	m.start()
	m.retry(func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "jobs"})
		return err
	})
	m.holds("jobs", jobs-1)
}
