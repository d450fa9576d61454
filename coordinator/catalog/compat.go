package catalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Which version of the log a command, a snapshot or a function needs. Release 0.1.0 reads version 1, 0.2.0 reads up to
// 2, and so on to 0.9.0 and 0.10.0, which both read up to 9. Only daemons and joined sites of 0.11.0, which reads up to
// 10, run beside newer ones during an upgrade.

// Version returns the oldest version that has everything in the command. So replicas of the release before read all
// commands that do not need more.
func (c *Command) Version() int {
	v := 1
	switch {
	case c.Kind == RaiseLimits, c.Kind == PutFunction && c.Target != 0:
		v = RaisedVersion
	case c.Kind == SetMark, len(c.Marks) > 0, c.Kind == FinishRestore:
		v = 9
	case c.Zone != nil && c.Zone.Generation != 0, c.Resource != nil && ResourceVersion(c.Resource) == shopsVersion:
		v = shopsVersion
	case c.Kind == StepRollout, c.Plan != nil, c.Step != nil, c.Alias != nil && c.Alias.Sticky:
		v = RolloutVersion
	case c.KeepEarlier:
		v = EarlierVersion
	case c.isConditionalDeletion(), c.Resource != nil && ResourceVersion(c.Resource) == FleetVersion:
		v = 7
	case c.Kind >= SetPrivate && c.Kind <= RetireZone || c.If != nil ||
		c.Controls != nil && controlsVersion(c.Controls) == 6:
		v = 6
	case c.Kind == PauseSource || c.Kind == ResumeSource:
		v = SourceVersion
	case c.Stamp != nil || c.Records != nil || c.Kind == RecordAction || c.Kind == RestoreAudit:
		v = AuditVersion
	case c.Kind == PauseSchedule || c.Kind == ResumeSchedule:
		v = 5
	case c.Resource != nil:
		v = ResourceVersion(c.Resource)
	case c.Kind >= SetMaxRunning && c.Kind <= SetResource || c.Controls != nil:
		v = 4
	case c.Kind > PutPolicy || c.Alias != nil:
		v = 2
	}
	if c.Function != nil {
		v = max(v, settingsVersion(c.Function))
	}
	switch {
	case c.Kind == PutFunction && c.Function != nil:
		v = max(v, nameVersion(c.Function.Name))
	case c.Kind == DeleteFunction:
		v = max(v, nameVersion(c.Name))
	}
	return max(v, marksVersion(c.Controls, c.marks()...))
}

// versionOf returns the oldest version that has all settings of a function.
func versionOf(f *api.Function) int { return max(settingsVersion(f), nameVersion(f.Name)) }

// settingsVersion adds to the table's versions the values that came later than their setting.
func settingsVersion(f *api.Function) int {
	v := 1
	switch {
	case f.HasZonePattern():
		v = PatternVersion
	case f.Forks():
		v = 5
	case f.Package == api.PackageImage:
		v = 3
	case f.Used(): // also if only with empty values
		v = 2
	}
	return max(v, setting.LogVersion(f))
}

// ResourceVersion returns the oldest version that has everything in a resource. Older schedulers must not get it: they
// would fire a paused schedule, or call a function without the path.
func ResourceVersion(r *api.Resource) int {
	if s := r.Schedule; s != nil && (s.RepeatTicks || api.IsZonePattern(s.Zone)) {
		return shopsVersion
	}
	if r.Kind.IsFleet() || r.Source != nil && r.Source.RetryFor != "" {
		return FleetVersion
	}
	if r.Kind.IsAccess() {
		return AccessVersion
	}
	if r.Kind == api.KindSource || r.Source != nil {
		return SourceVersion
	}
	if s := r.Schedule; s != nil && (s.Paused || s.Path != "") {
		return 5
	}
	return 4
}

// KnowsKind reports whether a scheduler knows a kind of resource, if it reads this version of the log. It gets nothing
// of other kinds, not even deletions.
func KnowsKind(kind api.ResourceKind, reads int) bool {
	return ResourceVersion(&api.Resource{Kind: kind}) <= reads
}

// ReadableResource returns what a scheduler gets of a resource, if it reads this version of the log: the resource, or
// its deletion.
func ReadableResource(r api.Resource, reads int) api.Resource {
	if r.Schedule != nil && reads < shopsVersion { // it is better to tick without the option than not at all
		r = r.Clone()
		r.Schedule.RepeatTicks = false
	}
	if ResourceVersion(&r) > reads {
		return api.Resource{Kind: r.Kind, Tenant: r.Tenant, Name: r.Name, Rev: r.Rev}
	}
	return r
}

// EagerVersion is the oldest version of the log that has api.Controls.EagerForwarding.
const EagerVersion = 8

// shopsVersion is the oldest version of the log that has Zone.Generation and api.Schedule.RepeatTicks.
const shopsVersion = 8

func controlsVersion(c *api.Controls) int {
	switch v := marksVersion(c); {
	case v > 1:
		return v
	case c.Private || c.Restarts > 0:
		return 6
	case *c != (api.Controls{}):
		return 4
	}
	return 1
}

// routesVersion is the oldest version of the log whose gateways know api.Extras.Routes and EventFormat.
const routesVersion = 6

// RunsFrom returns the oldest version from 4 on whose schedulers run a function as its owner wants. Without PathPrefix
// only its links differ, and schedulers that do not know NoPrewarm start nothing ahead of calls.
func RunsFrom(f *api.Function) int {
	if len(f.Routes) > 0 || f.EventFormat == api.EventFormat1 {
		return routesVersion
	}
	// Schedulers of 0.4.0 reject their whole cache file if it has a handler that forks, and would drop Calls.
	if f.Forks() || len(f.Calls) > 0 {
		return 5
	}
	return 4
}

// Readable returns what a scheduler gets of the published versions and aliases, if it reads this version of the log:
// the versions that it runs as their owner wants.
func Readable(p api.Published, reads int) api.Published {
	p.Versions = slices.DeleteFunc(slices.Clone(p.Versions), func(f api.Function) bool { return RunsFrom(&f) > reads })
	for i := range p.Versions {
		p.Versions[i] = ReadableFunction(p.Versions[i], &p.Controls, reads)
	}
	return p
}

// PrivateVersion is the oldest version of the log whose schedulers know api.Controls.Private.
const PrivateVersion = 6

// ReadableFunction returns what a scheduler gets of a version that it can run, if it reads this version of the log. So
// older gateways enforce api.Controls.Private too.
func ReadableFunction(f api.Function, c *api.Controls, reads int) api.Function {
	if c.Private && reads < PrivateVersion {
		f.MakePrivate()
	}
	return f
}

// nameVersion returns the oldest version that allows a function of this name.
func nameVersion(name string) int {
	if api.CheckName("function", name) != nil {
		return 2
	}
	return 1
}

// version returns the oldest version that has everything in the snapshot.
func (s *Snapshot) version() byte {
	v := 1
	if len(s.audit) > 0 {
		v = AuditVersion
	}
	if s.head.Offset > 0 {
		v = restoredVersion
	}
	if s.head.Raised {
		v = RaisedVersion
	}
	for _, e := range s.entries {
		v = max(v, e.version())
	}
	return byte(v)
}

// version returns the oldest version of snapshots that has everything in the entry.
func (e *Entry) version() int {
	if e.Zone != nil && e.Zone.Generation != 0 {
		return shopsVersion
	}
	if e.Retired {
		return AccessVersion
	}
	if e.Resource != nil {
		return ResourceVersion(e.Resource)
	}
	if e.Function == nil {
		return 1
	}
	v := max(nameVersion(e.Function.Name), controlsVersion(&e.Function.Controls))
	if e.Function.Rollout != nil || e.Function.hasStickyAlias() {
		v = max(v, RolloutVersion)
	}
	if len(e.Function.Earlier) > 0 {
		v = max(v, EarlierVersion)
	}
	if len(e.Function.Published)+len(e.Function.Aliases) > 0 {
		v = max(v, 2)
	}
	for i := range e.Function.Versions {
		v = max(v, versionOf(&e.Function.Versions[i]))
	}
	return v
}

func (f *FunctionVersions) hasStickyAlias() bool {
	return slices.ContainsFunc(f.Aliases, func(a api.Alias) bool { return a.Sticky })
}

// ForReader returns the newest version that a scheduler runs rightly if it reads this version of the log; nil if there
// is none. So zones with older schedulers keep what they can run. But they get no version from before a pin: it would
// run in a zone that the owner has excluded. Nor one from before secrets, which may have a password that was replaced.
// Nor one from before routes or an event format: it would accept other requests, or get events that it cannot read.
func (f *FunctionVersions) ForReader(reads int) *api.Function {
	for i := len(f.Versions) - 1; i >= 0; i-- {
		if RunsFrom(&f.Versions[i]) <= reads {
			return &f.Versions[i]
		}
		if len(f.Versions[i].Sites)+len(f.Versions[i].Secrets) > 0 || RunsFrom(&f.Versions[i]) == routesVersion {
			break
		}
	}
	return nil
}

// CheckWriter rejects a deployment through a gateway that reads this version of the log, if it would drop the routes or
// the event format. Any kept version counts, because a rollback looks like other deployments.
func (f *FunctionVersions) CheckWriter(reads int) error {
	for i := range slices.Backward(f.Versions) {
		if reads < routesVersion && RunsFrom(&f.Versions[i]) >= routesVersion {
			return fmt.Errorf("%w: version %d of function %s has routes or an event format, which this gateway's release "+
				"would drop. Upgrade its scheduler, or use the gateway of one that is upgraded",
				api.ErrInvalid, f.Versions[i].Version, f.Name)
		}
	}
	return nil
}

// SavedFrom returns the oldest version whose backup and restore lose nothing of the entry. No backup has deleted
// entries or models, which are discovered again. Named does not count either: without it, the next deployment detects
// these settings again, as releases without it do.
func (e *Entry) SavedFrom() int {
	if e.Resource != nil && !e.Resource.Deleted() {
		return e.version()
	}
	if e.Function == nil || len(e.Function.Versions) == 0 || e.Function.Versions[0].IsModel() {
		return 1
	}
	controls := e.Function.Controls
	controls.Restarts = 0 // only running sandboxes depend on it
	for _, mark := range setting.Marks {
		mark.Turn(&controls, false) // every new function has it, and works without it
	}
	v := controlsVersion(&controls)
	if e.Function.hasStickyAlias() {
		v = RolloutVersion
	}
	for i := range e.Function.Versions {
		f := e.Function.Versions[i]
		f.Named = nil
		v = max(v, settingsVersion(&f))
	}
	return v
}

// ReplyError returns the error in the coordinators' reply to the command, or nil. A leader of an older release rejects
// a newer version of the log with the text of DecodeCommand, which does not say which daemon is too old.
func (c *Command) ReplyError(code api.Code, message string) error {
	_, reads, tooOld := strings.Cut(message, fmt.Sprintf("version %d: this release reads ", c.Version()))
	if code != api.CodeInvalid || !tooOld || !strings.HasPrefix(message, "catalog decode command") {
		return code.Err(message)
	}
	return fmt.Errorf("%w: this needs version %d of the coordinators' log, but %w, which reads %s. Upgrade all "+
		"coordinators (rubato doctor lists their releases), then try again", api.ErrInvalid, c.Version(), ErrOldLeader, reads)
}
