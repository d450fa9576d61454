package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/coordinator/raftlog"
	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/membus"
)

// tappedBus lets a test see and change the requests to a coordinator.
type tappedBus struct {
	messaging.Bus
	// onQuery may change a query. onCommand may reject a command. Either may be nil.
	onQuery   func(*wire.Query)
	onCommand func(*catalog.Command) error
}

func (b *tappedBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	var q wire.Query
	var control wire.Control
	switch {
	case subject == wire.SubjectStatus && b.onQuery != nil:
		if err := wire.Decode(data, &q); err != nil {
			return nil, err
		}
		b.onQuery(&q)
		changed, err := wire.Encode(&q)
		if err != nil {
			return nil, err
		}
		data = changed
	case subject == wire.SubjectControl && b.onCommand != nil:
		if err := wire.Decode(data, &control); err != nil {
			return nil, err
		}
		cmd, err := catalog.DecodeCommand(control.Command)
		if err != nil {
			return nil, err
		}
		if err := b.onCommand(&cmd); err != nil {
			return wire.Encode(&wire.Reply{Code: api.CodeOf(err), Message: err.Error()})
		}
	}
	return b.Bus.Request(ctx, subject, data)
}

// newCoordinator starts a coordinator that has the code of saved functions, and returns a connection to it.
func newCoordinator(t *testing.T) (*site, *tappedBus) {
	t.Helper()
	buses, err := membus.NewHub(membus.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	listener, err := freeport.Listen()
	if err != nil {
		t.Fatal(err)
	}
	store := memstore.New(1 << 20)
	if _, err := store.Put(t.Context(), objectstore.ArtifactKey("t", someDigest), strings.NewReader("x")); err != nil {
		t.Fatal(err)
	}
	cfg := globald.DefaultConfig()
	cfg.Raft.ID, cfg.Raft.Dir = "a", t.TempDir()
	cfg.Raft.Peers = map[string]string{"a": listener.Addr().String()}
	own, bus := buses.Connect(), &tappedBus{Bus: buses.Connect()}
	d, err := globald.New(cfg, globald.Deps{
		Bus: own, Models: store, Artifacts: store, Raft: raftlog.Deps{Listener: listener},
		Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan error, 1)
	go func() { stopped <- d.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := errors.Join(<-stopped, own.Close(), bus.Close()); err != nil {
			t.Error(err)
		}
	})
	s := &site{bus: bus, progress: t.Output()}
	polltest.Until(t, "the coordinator leads", d.Leads)
	mustRead(t, s) // it subscribes a moment later
	return s, bus
}

var someDigest = strings.Repeat("a", 64)

// withVersions returns a function whose first version is published, and has an alias.
func withVersions(name string, numbers ...uint64) savedFunction {
	f := savedFunction{Published: numbers[:1], Aliases: []api.Alias{{Name: "stable", Version: numbers[0]}}}
	f.Controls.Private = true
	for _, n := range numbers {
		f.Versions = append(f.Versions, api.Function{
			Tenant: "t", Name: name, Version: n, Runtime: api.RuntimeWasm, Artifact: someDigest, ArtifactBytes: 1,
			MemoryMB: 64, Timeout: time.Second,
		})
	}
	return f
}

func mustRead(t *testing.T, s *site) []savedFunction {
	t.Helper()
	saved, err := s.functions(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return saved.Functions
}

func mustDeploy(t *testing.T, s *site, functions ...savedFunction) {
	t.Helper()
	if err := s.deployAll(t.Context(), &restorePlan{functions: functions}, t.Output()); err != nil {
		t.Fatal(err)
	}
}

// twoPages returns more functions than a page of the catalog has, in order.
func twoPages() (all []savedFunction) {
	for i := range wire.MaxChanges + 20 {
		all = append(all, withVersions(fmt.Sprintf("f%03d", i), 1))
	}
	return all
}

func TestBackupAsksOncePerPage(t *testing.T) {
	t.Parallel()
	s, bus := newCoordinator(t)
	want := twoPages()
	mustDeploy(t, s, want...)
	queries := 0
	bus.onQuery = func(*wire.Query) { queries++ }
	if got := mustRead(t, s); !reflect.DeepEqual(got, want) || queries != 2 {
		t.Errorf("%d queries got %d functions, the first being %+v", queries, len(got), got[0])
	}
}

// JSON needs six bytes for each of these characters, so that the functions of one page need several replies.
func TestBackupReadsLargeFunctions(t *testing.T) {
	t.Parallel()
	s, _ := newCoordinator(t)
	want := twoPages()[:40]
	for i := range want {
		want[i].Versions[0].Env = map[string]string{"K": strings.Repeat("<", 4000)}
	}
	mustDeploy(t, s, want...)
	if got := mustRead(t, s); !reflect.DeepEqual(got, want) {
		t.Errorf("got %d of %d functions, or other ones", len(got), len(want))
	}
}

func TestFunctionThatChangesDuringBackupIsSavedOnce(t *testing.T) {
	t.Parallel()
	s, bus := newCoordinator(t)
	want := twoPages()
	mustDeploy(t, s, want[:2]...)
	mustDeploy(t, s, want[2:]...)
	queries := 0
	bus.onQuery = func(*wire.Query) {
		queries++
		if queries != 2 { // the first page is read by then
			return
		}
		mustDeploy(t, s, withVersions("f001", 2))
		_, err := s.change(t.Context(), catalog.Command{Kind: catalog.DeleteFunction, Tenant: "t", Name: "f000"})
		if err != nil {
			t.Error(err)
		}
	}
	for i := range wire.MaxChanges { // a third page, which follows the changes
		mustDeploy(t, s, withVersions(fmt.Sprintf("g%03d", i), 1))
	}
	got := mustRead(t, s)
	if len(got) != len(want)+wire.MaxChanges-1 || got[0].id() != "t/f001" || got[0].newest() != 2 {
		t.Errorf("got %d functions, the first being %+v", len(got), got[0])
	}
}

// watchPuts records the Target of each deployment.
func watchPuts(bus *tappedBus) *[]uint64 {
	var targets []uint64
	bus.onCommand = func(cmd *catalog.Command) error {
		if cmd.Kind == catalog.PutFunction {
			targets = append(targets, cmd.Target)
		}
		return nil
	}
	return &targets
}

func TestRestoreChoosesOnlyNumbersAfterAGap(t *testing.T) {
	t.Parallel()
	s, bus := newCoordinator(t)
	targets := watchPuts(bus)
	want := []savedFunction{withVersions("f", 1, 298, 299, 300)}
	mustDeploy(t, s, want...)
	if got := mustRead(t, s); !reflect.DeepEqual(got, want) || !slices.Equal(*targets, []uint64{0, 298, 0, 0}) {
		t.Errorf("the targets %v gave %+v", *targets, got)
	}

	*targets = nil
	older := withVersions("f", 7, 8)
	if err := s.deploy(t.Context(), &older, 300); err != nil {
		t.Fatal(err)
	}
	want = []savedFunction{withVersions("f", 301, 302)}
	if got := mustRead(t, s); !reflect.DeepEqual(got, want) || !slices.Equal(*targets, []uint64{0, 0}) {
		t.Errorf("over higher numbers, the targets %v gave %+v", *targets, got)
	}
}

func TestInvalidFunctionDoesNotSlowARestore(t *testing.T) {
	t.Parallel()
	s, bus := newCoordinator(t)
	invalid := withVersions("invalid", 50)
	invalid.Versions[0].Timeout = 0
	if err := s.deploy(t.Context(), &invalid, 0); !errors.Is(err, api.ErrInvalid) {
		t.Fatalf("an invalid function: %v", err)
	}
	targets := watchPuts(bus)
	mustDeploy(t, s, withVersions("f", 50))
	if !slices.Equal(*targets, []uint64{50}) {
		t.Errorf("the targets are %v", *targets)
	}
}

func TestRestoreRetriesWhileTheCoordinatorsAreBusy(t *testing.T) {
	s, bus := newCoordinator(t)
	failures := []error{api.ErrOverloaded, api.ErrUnavailable}
	var ids []string
	bus.onCommand = func(cmd *catalog.Command) (err error) {
		ids = append(ids, cmd.RequestID)
		if len(failures) > 0 {
			err, failures = failures[0], failures[1:]
		}
		return err
	}
	mustDeploy(t, s, withVersions("f", 1, 2))
	if got := mustRead(t, s); len(got) != 1 || len(got[0].Versions) != 2 || ids[0] != ids[2] {
		t.Errorf("restored %+v with the requests %q", got, ids)
	}
	ids, failures = nil, []error{api.ErrInvalid}
	if _, err := s.change(t.Context(), catalog.Command{Kind: catalog.PutTenant, Tenant: "u"}); err == nil || len(ids) != 1 {
		t.Errorf("an invalid command was sent %d times: %v", len(ids), err)
	}
}
