package allinone_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/logger"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/cli/setup"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// thief has the file of a joined site, and links a NATS server of its own to the test's hub.
type thief struct {
	t      *testing.T
	site   string
	dir    string
	server *server.Server
	conn   *nats.Conn
	all    *nats.Subscription
	loot   []byte // all that it has received
}

func (f *fleet) steal(site string, n int) *thief {
	t := f.t
	f.assign(site, []string{"main"}, setup.Named{Name: site, Address: fmt.Sprint("127.0.1.", n)})
	th := &thief{t: t, site: site, dir: t.TempDir()}
	text, err := os.ReadFile(f.cluster.JoinFile(site))
	must(t, err)
	_, err = setup.Unpack(text, "", th.dir)
	must(t, err)
	trust, err := ops.TLSFiles{CA: filepath.Join(th.dir, allinone.FileCA)}.Client()
	must(t, err)
	o := &server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, NoLog: true}
	o.LeafNode.Remotes = []*server.RemoteLeafOpts{{
		URLs: []*url.URL{{Scheme: "nats-leaf", Host: f.leaf}}, TLSConfig: trust, TLSTimeout: 10,
		Credentials: filepath.Join(th.dir, allinone.FileHub),
	}}
	th.server, err = server.NewServer(o)
	must(t, err)
	th.server.Start()
	t.Cleanup(th.server.Shutdown)
	th.conn, err = nats.Connect("", nats.InProcessServer(th.server), nats.NoEcho())
	must(t, err)
	t.Cleanup(th.conn.Close)
	th.all, err = th.conn.SubscribeSync(wire.SubjectDown("m"))
	must(t, err)
	return th
}

func encode(t *testing.T, v any) []byte {
	b, err := wire.Encode(v)
	must(t, err)
	return b
}

func (th *thief) send(frame *wire.Frame) {
	must(th.t, th.conn.Publish(wire.SubjectUp("m"), encode(th.t, frame)))
}

// await returns the data of the next frame that matches.
func (th *thief) await(matches func(*wire.Frame) bool) []byte {
	for deadline := time.Now().Add(time.Minute); ; {
		m, err := th.all.NextMsg(time.Until(deadline))
		if errors.Is(err, nats.ErrNoResponders) { // to a request past the relay
			continue
		}
		must(th.t, err)
		th.loot = append(th.loot, m.Data...)
		var frame wire.Frame
		if wire.Decode(m.Data, &frame) == nil && matches(&frame) { // its own server replies to $SYS
			return frame.Data
		}
	}
}

func (th *thief) awaitPeers() { th.await(func(f *wire.Frame) bool { return len(f.Peers) > 0 }) }

func (th *thief) ask(subject string, request any) []byte {
	ticket := fmt.Append(nil, len(th.loot))
	th.send(&wire.Frame{Subject: subject, Ticket: ticket, Data: encode(th.t, request)})
	return th.await(func(f *wire.Frame) bool { return bytes.Equal(f.Ticket, ticket) })
}

func (th *thief) pull() []byte {
	return th.ask(wire.SubjectCatalog, &wire.CatalogPull{Zone: th.site, Reads: catalog.LogVersion})
}

// documentedSubjects returns the subjects in the protocol reference's tables, for the hub's zone and node.
func documentedSubjects(t *testing.T) (all []string) {
	text, err := os.ReadFile("../../../docs/internals/protocol.md")
	must(t, err)
	_, section, _ := strings.Cut(string(text), "\n## Subjects")
	section, _, _ = strings.Cut(section, "\n## ")
	section = strings.NewReplacer("<zone>", "core", "<receiving zone>", "core", "<node>", "m").Replace(section)
	prefix := ""
	for _, m := range regexp.MustCompile("(?m)^(Prefix:|\\|) `([^`]+)`").FindAllStringSubmatch(section, -1) {
		if m[1] == "|" {
			all = append(all, prefix+m[2])
		} else {
			prefix = m[2]
		}
	}
	if len(all) < 50 {
		t.Fatalf("only these subjects: %q", all)
	}
	return append(all, wire.SubjectObjects("hub"), "$JS.hub.API.STREAM.PURGE.OBJ_rubato_objects", "$JS.ACK.x", "_R_.x",
		"$JS.API.STREAM.DELETE.OBJ_rubato_objects", "$O.rubato_objects.M.x", "_INBOX.x", "$SYS.REQ.ACCOUNT.PING.CONNZ")
}

// attacks returns messages of all types that concern the tenant victim, or another zone.
func attacks(t *testing.T) (all []any) {
	declared, err := os.ReadFile("../../../zonesched/admin/queries.go")
	must(t, err)
	kinds := []string{"versions", "audit", "status", "replicas", "profile", "usage", "nested", "moved-nested"}
	for _, m := range regexp.MustCompile(`\]\("([a-z-]+)"`).FindAllStringSubmatch(string(declared), -1) {
		kinds = append(kinds, m[1])
	}
	for _, kind := range kinds {
		for _, arg := range []string{"", "m", "victim/guest", `{"tenant":"victim"}`} {
			all = append(all, &wire.Query{Kind: kind, Arg: arg})
		}
	}
	for _, cmd := range []catalog.Command{
		{Kind: catalog.DeleteFunction, Tenant: "victim", Name: "guest"},
		{Kind: catalog.DeleteFunction, Tenant: "main", Name: "guest"},
		{Kind: catalog.PutPolicy, Policy: map[string]string{catalog.SettingKey([]string{"mode",
			"core"}): "mode core off"}},
	} {
		b, err := catalog.EncodeCommand(cmd)
		must(t, err)
		all = append(all, &wire.Control{Command: b, Reads: catalog.LogVersion})
	}
	call := api.Invocation{ID: "a", Tenant: "victim", Function: "guest", Forwarded: "shop"}
	return append(all,
		&wire.Invoke{Call: call}, &wire.Run{Call: call}, &api.Digest{Zone: "victim"}, &wire.ModelUpdate{Zone: "victim"},
		&wire.Kept{Call: api.NewKeyed(&call), Response: &wire.Response{}}, &wire.Grant{From: "victim", To: "core"},
		&wire.CatalogPull{Reads: catalog.LogVersion}, &wire.CatalogPull{Zone: "core", Reads: catalog.LogVersion},
		&wire.ObjectRequest{Bucket: wire.BucketObjects, Key: "t/victim/o/input", Chunks: 1},
		&wire.ObjectRequest{Bucket: wire.BucketObjects, Key: "t/victim/o/input", Data: []byte("x")})
}

func TestStolenSiteGetsAndChangesNothingOfOthers(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	victim := f.addTenant("victim")
	polltest.NoError(t, "call as the victim", f.read(victim, "core", "input", "victim's input"))
	th := f.steal("shop", 1)
	th.awaitPeers()
	for _, file := range []string{allinone.FileHub, allinone.FileScheduler, allinone.FileNode} {
		if _, err := f.dial(filepath.Join(th.dir, file)); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("connect to the hub with %s: %v", file, err)
		}
	}
	if _, err := f.gateway("client-shop.env", "", "127.0.0.1").Functions(t.Context()); err == nil {
		t.Error("the hub accepts the site's token")
	}
	operator, err := f.dial(f.cluster.Operator(""))
	must(t, err)
	atHub, err := operator.SubscribeSync(">")
	must(t, errors.Join(err, operator.Flush()))

	all := attacks(t)
	for _, subject := range documentedSubjects(t) {
		must(t, th.conn.PublishRequest(subject, wire.SubjectDown("m"), nil)) // past the relay
		forged := encode(t, map[string]any{"r": subject, "q": map[string]string{"s": wire.SubjectForwardPull("shop")}})
		th.send(&wire.Frame{Ticket: forged, Data: encode(t, &wire.Chunk{Err: "forged reply"})})
		for _, attack := range all {
			th.send(&wire.Frame{Subject: subject, Ticket: []byte("t"), Data: encode(t, attack)})
		}
		if !bytes.Contains(th.pull(), []byte("guest")) { // and the relay has handled all before it
			t.Fatalf("after %s, the site does not get its own function", subject)
		}
	}
	if at := regexp.MustCompile(`victim|"name": ?"m"`).FindIndex(th.loot); at != nil { // m is the hub's server
		t.Errorf("the thief has %.200q", th.loot[max(at[0]-100, 0):])
	}
	must(t, operator.Flush())
	checkRelayed(t, atHub)
	must(t, f.read(victim, "core", "input", "victim's input")())

	f.revoke(f.cluster.LockOutSite("shop"))
	th.awaitRejection()
}

// checkRelayed fails if the hub has seen a request of the thief that is not one of the few harmless ones.
func checkRelayed(t *testing.T, atHub *nats.Subscription) {
	harmless := []string{
		"rb.g.catalog ", "rb.g.status status", "rb.x.core.cancel ", "rb.z.core.leader.query known",
		"rb.z.core.leader.query models",
	}
	relayed := map[string]bool{}
	pending, _, err := atHub.Pending()
	must(t, err)
	for range pending {
		m, err := atHub.NextMsg(time.Minute)
		must(t, err)
		if strings.HasPrefix(m.Reply, "_INBOX.relay.") || m.Reply == wire.SubjectDown("m") ||
			bytes.Contains(m.Data, []byte("forged reply")) {
			var q wire.Query
			_ = wire.Decode(m.Data, &q) // other messages have no kind
			relayed[m.Subject+" "+q.Kind] = true
		}
	}
	if got := slices.Sorted(maps.Keys(relayed)); !slices.Equal(got, harmless) {
		t.Errorf("the hub has got %q, want %q", got, harmless)
	}
}

// awaitRejection returns when the thief's link is closed, and the hub has rejected the next one.
func (th *thief) awaitRejection() {
	file := filepath.Join(th.dir, "nats.log")
	th.server.SetLogger(logger.NewFileLogger(file, false, false, false, false), false, false)
	polltest.NoError(th.t, "reject the link", func() error {
		log, err := os.ReadFile(file)
		if !bytes.Contains(log, []byte("Authorization Violation")) ||
			th.server.GlobalAccount().SubscriptionInterest(wire.SubjectUp("m")) {
			return fmt.Errorf("log %q: %w", log, err)
		}
		return nil
	})
}

func TestWhatASiteReceivesDoesNotGrowWithOthers(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	var sites []*thief
	measure := func(n int) (subscriptions uint32, received int) {
		old := len(sites)
		for i := old; i < n; i++ {
			sites = append(sites, f.steal(fmt.Sprint("site", i), i+1))
		}
		for _, th := range sites[old:] {
			th.awaitPeers()
		}
		polltest.NoError(t, "plan a share for each site", func() error {
			for _, th := range sites {
				d := &api.Digest{Zone: th.site, Slots: 1, Seq: uint64(time.Now().UnixMicro())}
				th.send(&wire.Frame{Subject: wire.SubjectDigest, Data: encode(t, d)})
			}
			var status struct {
				Shares []api.Share
				Zones  []struct{ Digest api.Digest }
			}
			err := f.there.Look(t.Context(), "zones", &status)
			hasLoad := false // the status of a link that is a few seconds old is longer
			for _, z := range status.Zones {
				hasLoad = hasLoad || z.Digest.Zone == sites[0].site && z.Digest.Link != nil
			}
			if len(status.Shares) < 2*n || !hasLoad {
				return fmt.Errorf("%d shares, load known: %v: %w", len(status.Shares), hasLoad, err)
			}
			return nil
		})
		th := sites[0]
		received = len(th.pull()) + len(th.ask(wire.SubjectStatus, &wire.Query{Kind: "status"})) +
			len(th.await(func(f *wire.Frame) bool { return f.Subject == wire.SubjectAnnounce }))
		link, err := th.server.Leafz(nil)
		must(t, err)
		return link.Leafs[0].NumSubs, received
	}
	subsOf2, bytesOf2 := measure(2)
	subsOf20, bytesOf20 := measure(20)
	t.Logf("subscriptions %d and %d, bytes %d and %d", subsOf2, subsOf20, bytesOf2, bytesOf20)
	// Numbers get longer.
	if subsOf20 != subsOf2 || bytesOf20 > bytesOf2*11/10 || regexp.MustCompile(`site[1-9]`).Match(sites[0].loot) {
		t.Error("a site receives something of the others")
	}
}
