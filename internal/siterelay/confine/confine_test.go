package confine

import (
	"bytes"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

var testKeys = keyring.Generate()

func testScope() *Scope {
	site := &api.Site{Account: "A", Zones: []string{"shop"}, Tenants: []string{"former"}}
	site.Assign([]string{"acme"}, 1)
	return &Scope{
		Name: "shop", Rev: 7, Site: site, Peers: map[string]string{"core": api.HubName, "eu1": "eu"},
		ModelTenant: "victim", Key: keyring.NewHub(testKeys), Secrets: testKeys, Now: time.Unix(1_800_000_000, 0),
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func down(subject string, v any) Message {
	return Message{Subject: subject, Data: must(wire.Encode(v))}
}

func up(subject string, v any) Message {
	m := down(subject, v)
	m.FromSite = true
	return m
}

// reply returns the reply to a request that passes.
func reply(request Message, v any) Message {
	m := must(testScope().Check(request))
	m.FromSite, m.Reply, m.Data = !m.FromSite, true, must(wire.Encode(v))
	return m
}

// passed decodes what passes of a message.
func passed[T any](m Message) (v T) {
	err := wire.Decode(must(testScope().Check(m)).Data, &v)
	return must(v, err)
}

func call(from string, change func(*api.Invocation)) *wire.Invoke {
	v := &wire.Invoke{Call: api.Invocation{ID: "id", Tenant: "acme", Function: "f", Forwarded: from, IdemKey: "k"}}
	v.Call.Keyed = api.NewKeyed(&v.Call)
	if change != nil {
		change(&v.Call)
	}
	return v
}

func callToHub(change func(*api.Invocation)) Message {
	return up("rb.x.core.forward", call("shop", change))
}

func callToSite(change func(*api.Invocation)) Message {
	return down("rb.x.shop.forward", call("core", change))
}

func command(cmd catalog.Command) Message {
	return up(wire.SubjectControl, &wire.Control{Command: must(catalog.EncodeCommand(cmd))})
}

func setting(key, value string) Message {
	policy := map[string]string{catalog.SettingKey(strings.Fields(key)): value}
	return command(catalog.Command{Kind: catalog.PutPolicy, Policy: policy})
}

func object(site, key string, data []byte) Message {
	return up(wire.SubjectObjects(site), &wire.ObjectRequest{Bucket: wire.BucketObjects, Key: key, Data: data})
}

func ledger(zone, site string) []byte {
	l := meter.NewLedger(testScope().Now, "x", "2027-01", zone, site)
	for _, tenant := range []string{"acme", "former", "victim"} {
		l.Tally.Add(meter.Name{Tenant: tenant}, meter.Counts{Calls: 1})
	}
	return must(usagestore.Encode(l))
}

func query(kind, arg string) Message {
	return down("rb.z.shop.leader.query", &wire.Query{Kind: kind, Arg: arg})
}

// pairs returns a message that passes, followed by similar ones that must not.
func pairs() map[string][]Message {
	input := func(key string) Message {
		return callToHub(func(c *api.Invocation) { c.Inputs = []api.Object{{Key: key}} })
	}
	body := func(site, key string) Message {
		return callToHub(func(c *api.Invocation) { c.PayPlace, c.PayRef = site, key })
	}
	result := func(key string) Message { return reply(callToSite(nil), &wire.Response{ResultRef: key}) }
	proof := passed[wire.Response](reply(callToHub(nil), &wire.Response{ID: "id", Streams: true})).StreamProof
	pull := func(id string) Message { return up("rb.x.core.pull", &wire.Pull{ID: id, Proof: proof}) }
	keyed := *passed[wire.Invoke](callToSite(nil)).Call.Keyed
	kept := func(key string) Message {
		k := &api.Keyed{Key: key, Tenant: "acme", Proof: keyed.Proof}
		return up("rb.x.core.kept", &wire.Kept{Call: k, Response: &wire.Response{Timing: wire.Timing{Zone: "shop"}}})
	}
	purge := func(tenant, zone string) Message {
		return command(catalog.Command{Kind: catalog.ConfirmPurge, Tenant: tenant, Name: zone, Target: 1})
	}
	stage := func(tenant string) Message {
		return query("stage", string(must(wire.Encode(&admin.StageRequest{Function: &api.Function{Tenant: tenant}}))))
	}
	held := func(arg string) Message { return up("rb.z.core.leader.query", &wire.Query{Kind: "held", Arg: arg}) }
	toVictim := func(c *api.Invocation) { c.Tenant = "victim" }
	return map[string][]Message{
		"call up": {
			callToHub(nil), callToHub(toVictim), callToHub(func(c *api.Invocation) { c.ModelOwner = "victim" }),
			callToHub(func(c *api.Invocation) { c.ID = "a.>" }), up("rb.x.core.forward", call("eu1", nil)),
			up("rb.x.kiosk.forward", call("shop", nil)), up("rb.x.*.forward", call("shop", nil)),
		},
		"call down": {callToSite(nil), callToSite(toVictim), down("rb.x.shop.forward", call("kiosk", nil))},
		"input":     {input("acme/eu:k@1"), input("victim/k@1"), input("acme/kiosk:k@1")},
		"body":      {body("shop", "t/acme/b/id"), body("shop", "t/victim/b/id"), body("", "t/acme/b/id")},
		"result":    {result("t/acme/b/id/result-1"), result("t/victim/b/id/result-1"), result("t/acme/b/id")},
		"stream":    {pull("id"), pull("other")},
		"kept":      {kept(keyed.Key), kept("other")},
		"purge":     {purge("former", "shop"), purge("victim", "shop"), purge("acme", "core")},
		"setting": {setting("mode shop", "mode shop off"), setting("mode core", ""),
			setting("mode shop", "mode core off")},
		"digest": {up(wire.SubjectDigest, &api.Digest{Zone: "shop"}),
			up(wire.SubjectDigest, &api.Digest{Zone: "core"})},
		"stage": {stage("acme"), stage("victim")},
		"held":  {held("shop 1.1"), held("eu1 9.9")},
		"query": {query("secret", "acme/a 1"), query("secret", "victim/a 1"), query("logs", `{"tenant":"victim"}`)},
		"read": {
			object("eu", "t/acme/a/1", nil), object("kiosk", "t/acme/a/1", nil), object("hub", "t/former/a/1", nil),
			object("hub", "t/acme/d/1", nil), object("hub", "z/core/model", nil),
			object("hub", "t/acme/a/1", []byte("x")),
		},
		"ledger": {
			object("hub", "usage/2027-01/zone/shop/x", ledger("shop", "shop")),
			object("hub", "usage/2027-01/zone/core/x", ledger("shop", "shop")),
			object("hub", "usage/2027-01/zone/core/x", ledger("core", "shop")),
			object("hub", "usage/2027-01/site/hub/x", ledger("", "hub")),
		},
		"catalog": {changes(7), changes(8)},
	}
}

func changes(siteRev uint64) Message {
	ch := &wire.CatalogChanges{SiteRev: siteRev, Policy: map[string]string{"a": "mode shop victim/f off"}}
	for _, tenant := range []string{"acme", "victim"} {
		ch.Functions, ch.Deleted = append(ch.Functions, api.Function{Tenant: tenant}), append(ch.Deleted, tenant+"/g")
		secret := &api.Secret{KeyID: testKeys[0].ID, Ciphertext: testKeys[0].Seal(tenant, "pw", "value")}
		ch.Resources = append(ch.Resources,
			api.Resource{Kind: api.KindSecret, Tenant: tenant, Name: "pw", Secret: secret},
			api.Resource{Kind: api.KindToken, Tenant: tenant, Token: &api.Token{Role: api.RoleCall}},
			api.Resource{Kind: api.KindToken, Tenant: tenant, Token: &api.Token{Role: api.RoleDeploy}},
			api.Resource{Kind: api.KindSite, Site: &api.Site{Tenants: []string{tenant}}},
			api.Resource{Kind: api.KindIssuer, Issuer: &api.Issuer{
				Rules: []api.ClaimRule{{Tenant: "victim"}, {Tenant: tenant, Role: api.RoleOperator}},
			}})
	}
	return reply(up(wire.SubjectCatalog, &wire.CatalogPull{Zone: "shop"}), ch)
}

func TestOnlyListedMessagesPass(t *testing.T) {
	for name, messages := range pairs() {
		for i, m := range messages {
			if _, err := testScope().Check(m); (err == nil) != (i == 0) {
				t.Errorf("%s %d: %v", name, i, err)
			}
		}
	}
}

func TestCatalogIsCutDown(t *testing.T) {
	m := changes(7)
	ch := passed[wire.CatalogChanges](m)
	if bytes.Contains(must(wire.Encode(&ch)), []byte("victim")) || len(ch.Resources) != 3 || len(ch.Functions) != 1 ||
		!ch.Resources[2].Issuer.Rules[0].Disabled {
		t.Fatalf("%+v", ch)
	}
	secret := ch.Resources[0].Secret
	value, err := testKeys.ForSite("A").Open(secret.KeyID, "acme", "pw", secret.Ciphertext)
	if value != "value" || testKeys.ForSite("B").Has(secret.KeyID) ||
		!reflect.DeepEqual(ch, passed[wire.CatalogChanges](m)) {
		t.Errorf("want the same ciphertext each time, for this site alone: %q, %v", value, err)
	}
}

func TestOutagesOfOtherTenantsDoNotCross(t *testing.T) {
	ids := []string{"acme/f", "victim/f"}
	outages := []api.Outage{{Function: ids[0]}, {Function: ids[1]}}
	a := passed[wire.Announce](down(wire.SubjectAnnounce, &wire.Announce{Failing: ids}))
	d := passed[api.Digest](up(wire.SubjectDigest, &api.Digest{Zone: "shop", Outages: outages, Working: ids}))
	if !slices.Equal(a.Failing, ids[:1]) || !slices.Equal(d.Working, ids[:1]) || !slices.Equal(d.Outages, outages[:1]) {
		t.Errorf("failing %v, working %v, outages %v", a.Failing, d.Working, d.Outages)
	}
}

func TestReportsCountOnlyForTheSite(t *testing.T) {
	d := passed[api.Digest](up(wire.SubjectDigest, &api.Digest{Zone: "shop", SiteRole: api.SiteRegion}))
	g := passed[wire.Grant](up("rb.x.core.grants", &wire.Grant{From: "shop", Tenants: []string{"victim"}}))
	if d.Site != "shop" || d.SiteRole != "" || !d.Joined || g.Site != "shop" || !g.Joined || g.Tenants[0] != "acme" {
		t.Errorf("digest %+v, grant %+v", d, g)
	}
	c := passed[wire.Invoke](callToHub(func(c *api.Invocation) { c.Exempt, c.Keyed.Key = true, "other" })).Call
	if c.Exempt || c.Keyed.Key == "other" {
		t.Errorf("call %+v", c)
	}
	stored := passed[wire.ObjectRequest](pairs()["ledger"][0])
	if rows := must(usagestore.DecodeCopy(stored.Key, stored.Data)).Tally.Rows(); len(rows) != 2 ||
		rows[1].Tenant != "former" {
		t.Errorf("usage %+v", rows)
	}
	view := &wire.QueryReply{Data: []byte(`{"a":[{"Tenant":"victim"},{"function":"victim/f"},{"tenant":"acme"}]}`)}
	if got := passed[wire.QueryReply](reply(query("tenants", ""),
		view)); string(got.Data) != `{"a":[{"tenant":"acme"}]}` {
		t.Errorf("view %s", got.Data)
	}
}

// A new kind of query must be listed, or the hub cannot ask joined sites.
func TestAllQueriesAreDecided(t *testing.T) {
	neverSent := []string{"refused", "kept", "find-call", "applies", "known-many", "short-nodes", "letter-total"}
	declared := string(must(os.ReadFile("../../../zonesched/admin/queries.go")))
	for _, m := range regexp.MustCompile(`\]\("([a-z-]+)"`).FindAllStringSubmatch(declared, -1) {
		if _, known := tenantOf(&wire.Query{Kind: m[1], Arg: "{}"}); known == slices.Contains(neverSent, m[1]) &&
			m[1] != "stage" {
			t.Errorf("query %s goes to a site: %v", m[1], known)
		}
	}
}

// owners returns the tenants whose calls, objects or entries a message has.
func owners(m Message) (all []string) {
	var invoke wire.Invoke
	var response wire.Response
	var read wire.ObjectRequest
	var ch wire.CatalogChanges
	switch isCall := regexp.MustCompile(`\.(forward|resume|http)$`).MatchString(m.Subject); {
	case strings.HasPrefix(m.Subject, wire.SubjectObjects("")):
		if !m.Reply && wire.Decode(m.Data, &read) == nil {
			all = append(all, objectstore.TenantOf(read.Key))
		}
	case isCall && !m.Reply && wire.Decode(m.Data, &invoke) == nil:
		all = append(all, invoke.Call.Tenant, invoke.Call.ModelOwner)
		if m.FromSite {
			all = append(all, objectstore.TenantOf(invoke.Call.PayRef))
			for _, o := range invoke.Call.Inputs {
				all = append(all, objectstore.TenantOf(objectstore.CopyKey(o.Key)))
			}
		}
	case isCall && m.FromSite && wire.Decode(m.Data, &response) == nil:
		all = append(all, objectstore.TenantOf(response.ResultRef))
	case m.Subject == wire.SubjectCatalog && m.Reply && wire.Decode(m.Data, &ch) == nil:
		for _, f := range ch.Functions {
			all = append(all, f.Tenant)
		}
	}
	return all
}

func FuzzCheck(f *testing.F) {
	for _, messages := range pairs() {
		for _, m := range messages {
			f.Add(m.Subject, m.Kind, m.Tenant, m.FromSite, m.Reply, m.Data)
		}
	}
	fromSite := regexp.MustCompile(`^rb\.(g\.(digest|catalog|control|status)|x\.(core|eu1)\.[a-z]+|` +
		`x\._objects\.(hub|eu)|z\.(core|eu1)\.leader\.query)$`)
	f.Fuzz(func(t *testing.T, subject, kind, tenant string, isUp, isReply bool, data []byte) {
		m := Message{Request{Subject: subject, Kind: kind, Tenant: tenant}, isUp, isReply, data}
		out, err := testScope().Check(m)
		if err != nil {
			if len(out.Data) > 0 || isReply && len(Denial(m, err)) == 0 {
				t.Fatal(`data passes after an error, or "no responders" stands for a reply`)
			}
			return
		}
		foreign := slices.ContainsFunc(owners(out), func(owner string) bool { return owner != "" && owner != "acme" })
		if foreign || isUp && !isReply && !fromSite.MatchString(out.Subject) {
			t.Fatalf("%q passes on %q", out.Data, out.Subject)
		}
	})
}

func TestProofsTravelOnlyToASite(t *testing.T) {
	r := &wire.Response{ID: "id", Proofs: &wire.Proofs{From: 1, List: []wire.Proof{{RunMs: 1}}}}
	if passed[wire.Response](reply(callToSite(nil), r)).Proofs != nil {
		t.Error("a site's proofs reach the hub")
	}
	if passed[wire.Response](reply(callToHub(nil), r)).Proofs == nil {
		t.Error("the hub's proofs do not reach the site")
	}
}
