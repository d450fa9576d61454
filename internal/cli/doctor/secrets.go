package doctor

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/internal/daemons/report"
)

const copyKeyFix = `Give all schedulers the same secrets.key: run "rubato init renew" and copy the files, or set ` +
	"zone.secrets_key_file. Schedulers reload the file within seconds."

// secrets compares each scheduler's keys with those of the stored secrets, and with those that the others encrypt with.
func (c *checker) secrets() {
	var reports []*report.Report
	encrypts := map[string]string{} // a scheduler that encrypts with each key
	for _, g := range c.gateways {
		if r := g.Report; r != nil && r.Secrets != nil {
			reports = append(reports, r)
			if len(r.Secrets.Keys) > 0 && !r.Place().Confined() {
				encrypts[r.Secrets.Keys[0]] = r.Zone + "/" + r.Scheduler
			}
		}
	}
	for _, r := range reports {
		s, where := r.Secrets, "scheduler "+r.Zone+"/"+r.Scheduler
		switch {
		case s.Error != "":
			c.add(severityProblem, where, "cannot read its key file for secrets: "+s.Error,
				"Correct the file, and make the scheduler's user its owner: chown rubato /etc/rubato/secrets.key")
		case r.Place().Confined():
			for _, key := range slices.Sorted(maps.Keys(s.Stored)) {
				if !slices.Contains(s.Keys, key) {
					c.add(severityProblem, where, "lacks the key "+key+" of some secrets", `Run "rubato init renew", `+
						`update the hub's servers, run "rubato site join" at the site, and restart it.`)
				}
			}
		case len(s.Keys) > 0:
			c.missingKeys(where, s, encrypts)
		case !r.Place().Trusted():
			if len(s.Stored) > 0 {
				c.add(severityNote, where, "has no key for secrets, so functions that use them run only in other zones",
					fmt.Sprintf("If the site may read all secrets: rubato init add --site %s --secrets", r.Site))
			}
		case len(s.Stored) > 0:
			c.add(severityProblem, where, "has no key for secrets, so it cannot run functions that use them", copyKeyFix)
		case len(encrypts) > 0:
			c.add(severityWarning, where, "has no key for secrets, unlike other schedulers", copyKeyFix)
		}
	}
}

// missingKeys reports the keys that a scheduler needs besides its own.
func (c *checker) missingKeys(where string, s *report.Secrets, encrypts map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(s.Stored)) {
		if !slices.Contains(s.Keys, key) {
			c.add(severityProblem, where,
				fmt.Sprintf("lacks the key %s, which encrypts %d of the stored secrets; its own is %s", key, s.Stored[key],
					s.Keys[0]),
				"Add that key to its secrets.key, from another scheduler or a backup. If the key is lost, set these "+
					`secrets again with --force; "rubato secrets" shows the key of each.`)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(encrypts)) {
		if !slices.Contains(s.Keys, key) && s.Stored[key] == 0 {
			c.add(severityWarning, where, fmt.Sprintf("lacks the key %s, with which scheduler %s would encrypt secrets; "+
				"its own is %s", key, encrypts[key], s.Keys[0]), copyKeyFix)
		}
	}
}
