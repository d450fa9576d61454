package globald

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestNearlyFullCatalogIsReported(t *testing.T) {
	used, limits := catalog.Usage{Names: 26_000, Versions: 78_000, Bytes: 40 << 20}, catalog.New().Limits()
	got := capacityRemarks(used, limits)
	if len(got) != 1 || !strings.Contains(got[0].Problem, "78000 of 100000 function versions") {
		t.Errorf("%+v", got)
	}
}

func (r *member) hasRaised() (raised bool) {
	_ = r.Log().ReadStale(func(c *catalog.Catalog) { raised = c.LimitsRaised() })
	return raised
}

func (b *bed) deployMany(from, to int) {
	b.t.Helper()
	b.artifact(function("f"))
	for i := from; i < to; i++ {
		r := b.control(catalog.Command{Kind: catalog.PutFunction, Function: function(fmt.Sprint("f", i))})
		if r.Code != api.CodeOK {
			b.t.Fatal(r)
		}
	}
}

// Otherwise a full catalog would have no reserve for the revocation of a stolen machine.
func TestLimitsAreRaisedAtOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, quick, nil)
	polltest.Until(t, "the limits are raised", b.leader().hasRaised)
}

func TestStolenCoordinatorIsRevoked(t *testing.T) {
	t.Parallel()
	path, key := filepath.Join(t.TempDir(), keyring.HubFile), keyring.NewHub(keyring.Generate())
	if err := key.Write(path); err != nil {
		t.Fatal(err)
	}
	b := newBed(t, 3, func(c *Config) { c.HubKeyFile = path }, nil)
	b.deployMany(0, 4)
	stolen := b.replicas[0]
	if stolen == b.leader() {
		stolen = b.replicas[1]
	}
	if err := stolen.kill(); err != nil {
		t.Fatal(err)
	}
	revocation := &api.Revocation{Machine: stolen.ID(), BeforeMs: 1}
	raw, err := catalog.EncodeCommand(catalog.Command{Kind: catalog.SetAccess, Resource: &api.Resource{
		Kind: api.KindRevocation, Name: revocation.ID(), Revocation: revocation,
	}})
	if err != nil {
		t.Fatal(err)
	}
	c := &wire.Control{Command: raw, Reads: catalog.LogVersion}
	c.Signature = key.Sign(c.Signed())
	if r := request[wire.Reply](b, wire.SubjectControl, c); r.Code != api.CodeOK {
		t.Errorf("%+v", r)
	}
}

func TestOnlyARestoreChoosesNumbersAndExceedsItsShare(t *testing.T) {
	t.Parallel()
	b := newBed(t, 1, quick, nil)
	b.replicas[0].catalog.quota.limit.Names = 8
	b.deployMany(0, 7)
	for _, c := range []struct {
		request, name string
		target        uint64
		want          api.Code
	}{
		{"r1", "f0", 9, api.CodeInvalid},
		{"r2", "new", 0, api.CodeOverloaded},
		{"restore-1", "new", 9, api.CodeOK},
	} {
		r := b.control(catalog.Command{
			Kind: catalog.PutFunction, RequestID: c.request, Function: function(c.name), Target: c.target,
		})
		if r.Code != c.want || r.Code == api.CodeOK && r.Version != c.target {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}
