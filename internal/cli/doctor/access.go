package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

const hubKeyFix = `Give the hub's schedulers and the coordinators the same hub.key: run "rubato init renew" and copy ` +
	"the files, or set zone.hub_key_file and hub_key_file. No restart is needed."

// hubKeys is what one daemon has.
type hubKeys struct {
	ids []string
	err string
}

// access checks what accounts, tokens and issuers in the catalog depend on.
func (c *checker) access() {
	used, holders := false, map[string]hubKeys{}
	risky := map[string][]string{}
	for _, g := range c.gateways {
		r := g.Report
		if r == nil || r.Access == nil {
			continue
		}
		used = used || r.Access.Used
		if r.Place().Trusted() {
			holders["scheduler "+r.Zone+"/"+r.Scheduler] = hubKeys{r.Access.HubKeys, r.Access.HubKeyError}
		}
		for _, replica := range r.Coordinators {
			if h := replica.HealthCheck; h != nil {
				holders["coordinator "+replica.Name] = hubKeys{h.HubKeys, h.HubKeyError}
			}
		}
		for i := range r.Access.Schedulers {
			c.schedulerAccess(&r.Access.Schedulers[i])
		}
		maps.Copy(risky, r.Access.RiskyRules)
	}
	c.hubKeys(holders, used)
	for _, issuer := range slices.Sorted(maps.Keys(risky)) {
		for _, risk := range risky[issuer] {
			c.add(severityWarning, "issuer "+issuer, risk,
				`Run "rubato issuer set" again with all its rules, which "rubato issuer list" shows.`)
		}
	}
}

// hubKeys compares the keys of the hub's daemons. In a cluster that does not use them yet, the findings are notes, and
// there are none if no daemon has a key.
func (c *checker) hubKeys(holders map[string]hubKeys, used bool) {
	severity := severityNote
	if used {
		severity = severityProblem
	}
	var keys []string // that sign
	for _, h := range holders {
		keys = append(keys, h.ids[:min(len(h.ids), 1)]...)
	}
	slices.Sort(keys)
	for _, where := range slices.Sorted(maps.Keys(holders)) {
		h := holders[where]
		lacks := slices.IndexFunc(keys, func(id string) bool { return !slices.Contains(h.ids, id) })
		switch {
		case h.err != "":
			c.add(severity, where, "cannot read its hub key: "+h.err,
				"Correct the file, and make the daemon's user its owner: chown rubato /etc/rubato/hub.key")
		case len(h.ids) == 0 && (used || len(keys) > 0):
			c.add(severity, where, "has no hub key, so changes of tenants and tokens fail there", hubKeyFix)
		case lacks >= 0:
			c.add(severity, where, fmt.Sprintf("lacks the hub key %s, with which others sign; its own is %s", keys[lacks],
				h.ids[0]), hubKeyFix)
		}
	}
}

func (c *checker) schedulerAccess(s *admin.SchedulerReach) {
	where := strings.TrimSuffix("scheduler "+s.Zone+"/"+s.Scheduler, "/")
	if s.State == admin.ReachDiverged {
		c.remarks(where, wire.DivergedRemark)
	}
	for _, key := range s.Held {
		kind, rest, _ := strings.Cut(key, "/")
		tenant, name, _ := strings.Cut(rest, "/")
		what, fix := "the issuer "+name, "remove the issuer again. To keep it, add it afterwards."
		switch api.ResourceKind(kind) {
		case api.KindAccount:
			what = "the tenant " + tenant
			fix = "suspend or delete the tenant again. To keep it active, resume or create it afterwards."
		case api.KindToken:
			what, fix = fmt.Sprintf("the token %s of tenant %s", name, tenant), "revoke the token again."
		}
		c.add(severityProblem, where, "keeps a newer state of "+what+" than the coordinators, so zones may disagree",
			"If the coordinators have lost their data, restore a backup. If this remains, "+fix)
	}
	if more := s.HeldCount - len(s.Held); more > 0 {
		c.skipped("%d more tenants, tokens and issuers of which %s keeps a newer state.", more, where)
	}
}
