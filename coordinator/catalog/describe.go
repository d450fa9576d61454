package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// actions are the values of api.AuditRecord.Action that depend only on the command's kind.
var actions = map[Kind]string{
	PutFunction: "function.deploy", DeleteFunction: "function.delete", Restart: "function.restart",
	SetMaxRunning: "function.limit", SetAsync: "function.async", SetPrivate: "function.private",
	PublishVersion: "version.publish", UnpublishVersion: "version.unpublish",
	PutAlias: "alias.set", DeleteAlias: "alias.delete",
	PauseSchedule: "schedule.pause", ResumeSchedule: "schedule.resume", PutPolicy: "policy.set",
	PauseSource: "source.pause", ResumeSource: "source.resume", RetireZone: "zone.retire",
	SetEagerForwarding: "function.forwarding", SetMark: "function.mark", FinishRestore: "restore.finish",
}

// describe returns what a successful command did to the entry old. It copies only fields that are no secret.
func describe(cmd *Command, old *Entry, result Result) api.AuditRecord {
	r := api.AuditRecord{
		Tenant: cmd.Tenant, Action: cmp.Or(actions[cmd.Kind], cmd.Kind.String()), Name: cmd.Name, Version: result.Version,
	}
	switch cmd.Kind {
	case PutFunction:
		r.Tenant, r.Name, r.Detail = cmd.Function.Tenant, cmd.Function.Name, describeDeployment(cmd, old.Function)
		if cmd.Plan != nil {
			r.Action = "rollout.start"
			r.Detail = strings.TrimSuffix(describeWave(cmd.Plan, 1)+": "+r.Detail, ": ")
		}
	case StepRollout:
		status := old.Function.Rollout.Status
		if cmd.Step.Action == api.RolloutWiden {
			status.Wave++
		}
		r.Action = "rollout." + cmd.Step.Action
		r.Detail = strings.TrimSuffix(describeWave(&status.Plan, status.Wave)+": "+cmd.Step.Reason, ": ")
	case UnpublishVersion:
		r.Version = cmd.Target
	case PutAlias:
		r.Name, r.Version, r.Detail = cmd.Name+":"+cmd.Alias.Name, cmd.Alias.Version, describeAlias(cmd.Alias)
		if i, existed := old.Function.alias(cmd.Alias.Name); existed {
			r.Detail = describeAlias(&old.Function.Aliases[i]) + " -> " + r.Detail
		}
	case DeleteAlias:
		r.Name += ":" + cmd.Alias.Name
	case SetEagerForwarding, SetMark:
		r.Detail = compare(controlValues(&old.Function.Controls), controlValues(cmd.Controls), cmd.marks())
	case SetMaxRunning, SetAsync, SetPrivate:
		r.Detail = compare(controlValues(&old.Function.Controls), controlValues(cmd.Controls), controlKeys[cmd.Kind])
	case PutPolicy:
		r.Tenant, r.Name, r.Detail = "", "", describePolicy(old.Policy, cmd.Policy)
	case SetResource, SetAccess:
		var verb string
		verb, r.Detail = describeResource(cmp.Or(old.Resource, &api.Resource{}), cmd.Resource)
		r.Tenant, r.Action, r.Name = cmd.Resource.Tenant, string(cmd.Resource.Kind)+"."+verb, cmd.Resource.Name
	}
	return r
}

func describeDeployment(cmd *Command, old *FunctionVersions) string {
	var previous *api.Function
	if old != nil {
		previous = old.Current()
	}
	changes := setting.Changes(previous, cmd.Function)
	if c := cmd.Controls; c != nil && c.MaxRunning != nil {
		changes = append(changes, "max-running "+strconv.Itoa(*c.MaxRunning))
	}
	if c := cmd.Controls; c != nil && c.Private {
		changes = append(changes, "private true")
	}
	return strings.Join(changes, ", ")
}

func describeAlias(a *api.Alias) string {
	text := "the newest version"
	if a.Version != 0 {
		text = fmt.Sprint("version ", a.Version)
	}
	if a.Other != 0 {
		text += fmt.Sprintf(" with %d.%d %% to version %d", a.OtherPermille/10, a.OtherPermille%10, a.Other)
	}
	if a.Sticky {
		text += ", sticky"
	}
	return text
}

// values are settings as text, by key. An empty or missing one is not set.
type values map[string]string

// compare returns "KEY OLD -> NEW" for those of the keys whose values differ.
func compare(old, now values, keys []string) string {
	var changes []string
	for _, k := range keys {
		if old[k] != now[k] {
			changes = append(changes, fmt.Sprintf("%s %s -> %s", k, cmp.Or(old[k], "none"), cmp.Or(now[k], "none")))
		}
	}
	return strings.Join(changes, ", ")
}

// unlessZero formats a value, or returns "" for the zero value.
func unlessZero[T comparable](v T) string {
	var zero T
	if v == zero {
		return ""
	}
	return fmt.Sprint(v)
}

// controlKeys are the controls that each kind of command sets.
var controlKeys = map[Kind][]string{
	SetMaxRunning: {"max-running"}, SetPrivate: {"private"},
	SetAsync: {"retries", "retry-delay", "max-age", "on-success", "on-failure", "then"},
}

func controlValues(c *api.Controls) values {
	v := values{
		"private": strconv.FormatBool(c.Private), "retries": strconv.Itoa(c.Async.Retries),
		"retry-delay": unlessZero(time.Duration(c.Async.RetryDelayMs) * time.Millisecond),
		"max-age":     unlessZero(time.Duration(c.Async.MaxAgeMs) * time.Millisecond),
		"on-success":  c.Async.OnSuccess, "on-failure": c.Async.OnFailure, "then": c.Async.Then,
	}
	for _, mark := range setting.Marks {
		v[mark.Key] = strconv.FormatBool(mark.IsOn(c))
	}
	if c.MaxRunning != nil {
		v["max-running"] = strconv.Itoa(*c.MaxRunning)
	}
	return v
}

// describePolicy quotes the settings, whose values say what they are about.
func describePolicy(old, set map[string]string) string {
	var changes []string
	for _, k := range slices.Sorted(maps.Keys(set)) {
		switch {
		case old[k] == set[k]:
		case k == SketchSecret:
			changes = append(changes, k)
		default:
			changes = append(changes, cmp.Or(old[k], "default")+" -> "+cmp.Or(set[k], "default"))
		}
	}
	return strings.Join(changes, ", ")
}

// describeResource returns the verb of the action, and the detail. old has no value if the resource is new.
func describeResource(old, r *api.Resource) (verb, detail string) {
	switch {
	case r.Deleted():
		return "delete", ""
	case r.Schedule != nil: // its payload and its path can be confidential
		s := r.Schedule
		return "set", fmt.Sprintf("%s at %s (%s) in zone %s", s.Function, s.Cron, cmp.Or(s.TimeZone, "UTC"), s.Zone)
	case r.Source != nil:
		return "set", describeSource(r.Source)
	case r.Account != nil:
		return describeAccount(old.Account, r.Account)
	case r.Token != nil:
		return describeToken(r.Token)
	case r.Issuer != nil:
		return describeIssuer(r.Issuer)
	case r.Site != nil:
		return "set", "tenants " + cmp.Or(strings.Join(r.Site.Tenants, " "), "none")
	case r.Revocation != nil:
		return "add", cmp.Or(r.Revocation.Machine, r.Revocation.Site, "all earlier users")
	}
	return "set", ""
}

// describeSource puts the topics last, since a long detail is cut off.
func describeSource(s *api.EventSource) string {
	detail := fmt.Sprintf("%s from broker %s in ", s.Function, s.Broker)
	if s.Zone != api.AllZones {
		detail += "zone "
	}
	if detail += sourceZone(s); s.Secret != "" {
		detail += " with secret " + s.Secret
	}
	return detail + ": " + strings.Join(s.Topics, " ")
}

var (
	stateVerbs = map[api.TenantState]string{
		api.TenantActive: "resume", api.TenantSuspended: "suspend", api.TenantDeleting: "delete",
		api.TenantDeleted: "purge",
	}
	limitKeys = []string{"max-running", "calls-per-second", "memory-mb", "functions", "stored-bytes", "zones"}
)

func describeAccount(old, a *api.Account) (verb, detail string) {
	switch {
	case a.State == api.TenantActive && (old == nil || old.State == api.TenantDeleted):
		verb, old = "create", nil
	case old != nil && old.State == a.State:
		verb = "set"
	default:
		verb = stateVerbs[a.State]
	}
	return verb, compare(limitValues(old), limitValues(a), limitKeys)
}

func limitValues(a *api.Account) values {
	if a == nil {
		return nil
	}
	l := &a.Limits
	return values{
		"max-running": unlessZero(l.MaxRunning), "calls-per-second": unlessZero(l.CallsPerSecond),
		"memory-mb": unlessZero(l.MemoryMB), "functions": unlessZero(l.Functions),
		"stored-bytes": unlessZero(l.StoredBytes), "zones": strings.Join(l.Zones, " "),
	}
}

func describeToken(t *api.Token) (verb, detail string) {
	detail = fmt.Sprintf("%s, role %s", t.Label, t.Role)
	if t.RevokedMs != 0 {
		return "revoke", detail
	}
	if t.ExpiresMs != 0 {
		detail += ", expires " + time.UnixMilli(t.ExpiresMs).UTC().Format(time.RFC3339)
	}
	if t.AWS != nil {
		detail += ", with an AWS secret"
	}
	return "create", detail
}

func describeIssuer(i *api.Issuer) (verb, detail string) {
	if i.RemovedMs != 0 {
		return "remove", i.URL
	}
	parts := []string{fmt.Sprintf("%s, audience %s", i.URL, i.Audience)}
	for _, rule := range i.Rules {
		var claims []string
		for _, k := range slices.Sorted(maps.Keys(rule.Claims)) {
			claims = append(claims, k+"="+rule.Claims[k])
		}
		grant := fmt.Sprintf("%s of %s", rule.Role, rule.Tenant)
		if rule.Disabled {
			grant = "rejected"
		}
		parts = append(parts, grant+" if "+strings.Join(claims, " "))
	}
	return "set", strings.Join(parts, "; ")
}
