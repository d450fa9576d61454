package setup

import (
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// permissions are those of a NATS user. deploy/config/nats.conf has the same for manually configured servers, and a
// test compares the two.
type permissions struct {
	subscribe, publish []string
	respond            bool // may publish one reply to each request
	linkOnly           bool // may connect only as a leaf node
}

// buckets are the streams with objects, large results and models. Each site has its own, with its name at the end. All
// daemons of a site read them. Site "" is the hub.
type buckets struct{ objects, results, models string }

func bucketsOf(site string) buckets {
	if site != "" {
		site = "_" + site
	}
	return buckets{"OBJ_rubato_objects" + site, "OBJ_rubato_results" + site, "OBJ_rubato_models" + site}
}

func (b buckets) all() []string { return []string{b.objects, b.results, b.models} }

// contents returns the subjects of what a bucket stores.
func contents(stream string) string { return "$O." + strings.TrimPrefix(stream, "OBJ_") + ".>" }

// nodePermissions are those of a machine's nodes, where "*" stands for all nodes of a zone. Replies to a user go to
// subjects with the user's name, so that other users cannot read them.
func nodePermissions(site, zone, user string, nodes ...string) *permissions {
	z, b := "rb.z."+zone, bucketsOf(site)
	r := &permissions{
		subscribe: []string{z + ".all.*", "_INBOX." + user + ".>"},
		publish: []string{
			z + ".done", z + ".heartbeat", z + ".leader.query", contents(b.results), "$JS.API.STREAM.PURGE." + b.results,
		},
		respond: true,
	}
	for _, node := range nodes {
		r.subscribe, r.publish = append(r.subscribe, z+".n."+node+".*"), append(r.publish, z+".n."+node+".logs")
	}
	for _, s := range b.all() {
		r.publish = append(r.publish, "$JS.API.STREAM.INFO."+s, "$JS.API.STREAM.MSG.GET."+s)
	}
	for _, s := range []string{b.objects, b.results} {
		r.publish = append(r.publish, "$JS.API.DIRECT.GET."+s, "$JS.API.DIRECT.GET."+s+".>")
	}
	return r
}

// schedulerUser is the user of all schedulers of a zone.
func schedulerUser(zone string) string { return "zone." + zone }

// schedulerPermissions are those of all schedulers of a zone.
func schedulerPermissions(site, zone, user string) *permissions {
	queue, records, b := "rb_async_"+zone, "KV_rb_records_"+zone, bucketsOf(site)
	r := &permissions{
		subscribe: []string{"rb.z." + zone + ".>", "rb.x." + zone + ".*", "rb.g.announce", "_INBOX." + user + ".>"},
		publish: []string{
			"rb.z." + zone + ".>", "rb.z.*.leader.query", "rb.x.*.*", "_INBOX.>",
			"rb.g.digest", "rb.g.model", "rb.g.control", "rb.g.catalog", "rb.g.status",
			"rb.q." + zone + ".>", "$JS.API.STREAM.*." + queue, "$JS.API.STREAM.MSG.*." + queue,
			"$JS.API.CONSUMER.CREATE." + queue + ".>", "$JS.API.CONSUMER.MSG.NEXT." + queue + ".*",
			"$JS.ACK." + queue + ".>", "$JS.ACK.*.*." + queue + ".>",
			"rb.s." + zone + ".>", "$JS.API.STREAM.*.rb_spool_" + zone, "$JS.API.STREAM.MSG.GET.rb_spool_" + zone,
			"$KV.rb_records_" + zone + ".>", "$JS.API.STREAM.*." + records, "$JS.API.STREAM.MSG.GET." + records,
			"$JS.API.INFO", contents(b.objects), contents(b.results), contents(b.models),
			"$JS.API.CONSUMER.CREATE." + b.objects + ".>", "$JS.API.CONSUMER.DELETE." + b.objects + ".*",
			"$JS.API.STREAM.PURGE." + b.results,
		},
	}
	r.publish = append(r.publish, bucketCreation(b)...)
	if site != "" {
		r.publish = append(append(r.publish, hubAccess()...), "$SYS.REQ.ACCOUNT.PING.STATZ") // traffic on the link
		return r
	}
	// These cover all sites, so that a new one needs no new permissions here. A site's link passes only traffic for its
	// buckets. They allow nothing in the local domain: NATS strips its name before it checks permissions.
	r.publish = append(r.publish, streamAccess("*", "*")...)
	return r
}

// at adds what a scheduler or a link needs to read other sites. Like the hub, a region reads the buckets of all, so a
// new region needs no new permissions at the others. An edge site must not read another one, so it gets a list.
func (r *permissions) at(p *Plan, place string) *permissions {
	switch {
	case p.At(place).IsRegion():
		r.publish = append(r.publish, streamAccess("*", "*")...)
	case place != "":
		for _, region := range p.Regions { // a region's link passes only requests for objects and results
			r.publish = append(r.publish, streamAccess(region, "*")...)
		}
	}
	return r
}

// streamAccess returns the subjects needed to read a stream in another JetStream domain.
func streamAccess(domain, stream string) []string {
	prefix := "$JS." + domain + ".API."
	return []string{
		prefix + "STREAM.INFO." + stream, prefix + "STREAM.MSG.GET." + stream, prefix + "DIRECT.GET." + stream,
		prefix + "DIRECT.GET." + stream + ".>",
	}
}

// hubAccess returns the subjects with which sites read and write the hub's buckets of artifacts and model parts.
func hubAccess() (out []string) {
	prefix, b := "$JS."+api.HubName+".API.", bucketsOf("")
	for _, s := range b.all() {
		out = append(out, streamAccess(api.HubName, s)...)
	}
	for _, s := range []string{b.objects, b.models} {
		out = append(out, contents(s), prefix+"STREAM.PURGE."+s)
	}
	return append(out, prefix+"CONSUMER.CREATE."+b.objects+".>", prefix+"CONSUMER.DELETE."+b.objects+".*")
}

// sitePermissions are those of a site's servers at the hub, and cover the link's traffic for all daemons of the site.
// Traffic within zones and among coordinators stays local. The hub reads the site's objects and results. zones has the
// user of each zone's schedulers.
func sitePermissions(site string, zones map[string]string) *permissions {
	r := &permissions{
		subscribe: []string{"rb.g.announce", "$JS.FC.>"},
		publish: append([]string{
			"rb.x.*.*", "rb.z.*.leader.query", "_INBOX.>", "$JS.FC.>",
			"rb.g.digest", "rb.g.model", "rb.g.control", "rb.g.catalog", "rb.g.status",
		}, hubAccess()...),
	}
	for _, z := range slices.Sorted(maps.Keys(zones)) {
		r.subscribe = append(r.subscribe, "rb.x."+z+".*", "rb.z."+z+".leader.query", "_INBOX."+zones[z]+".>")
	}
	b := bucketsOf(site)
	for _, s := range []string{b.objects, b.results} {
		r.subscribe = append(r.subscribe, streamAccess(site, s)...)
	}
	return r
}

// coordinatorPermissions are those of all coordinators.
func coordinatorPermissions(user string) *permissions {
	b := bucketsOf("")
	r := &permissions{
		subscribe: []string{"rb.g.*", "_INBOX." + user + ".>"},
		publish:   []string{"rb.g.announce", "$O.rubato_objects.M.>", contents(b.models)},
		respond:   true,
	}
	for _, s := range []string{b.objects, b.models} {
		r.publish = append(r.publish, "$JS.API.CONSUMER.CREATE."+s+".>", "$JS.API.CONSUMER.DELETE."+s+".*")
	}
	r.publish = append(r.publish, bucketCreation(b)...)
	return r
}

// bucketCreation returns the subjects needed to read the buckets, and to create missing ones.
func bucketCreation(b buckets) []string {
	out := []string{
		"$JS.API.DIRECT.GET.>", "$JS.API.STREAM.INFO.*", "$JS.API.STREAM.UPDATE." + b.results, "$JS.FC.>",
		"$JS.API.STREAM.PURGE." + b.objects, "$JS.API.STREAM.PURGE." + b.models,
	}
	for _, s := range b.all() {
		out = append(out, "$JS.API.STREAM.MSG.GET."+s, "$JS.API.STREAM.CREATE."+s)
	}
	return out
}
