package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Skip is a function, schedule or source that a rollback has to leave as it is.
type Skip struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Artifacts returns the digests of the code and layers that a rollback may deploy.
func (r *Record) Artifacts() (digests []string) {
	for _, f := range r.Before.Functions {
		digests = append(digests, artifactsOf(&f)...)
	}
	slices.Sort(digests)
	return slices.Compact(digests)
}

func artifactsOf(f *client.Function) []string {
	digests := []string{f.Artifact}
	for _, l := range f.Layers {
		digests = append(digests, l.Artifact)
	}
	return digests
}

// rollback is a plan in the making.
type rollback struct {
	app       string
	want, now *State
	collected []string
	skipped   []Skip
}

// Rollback plans the way from s back to r.Before. collected are those of Artifacts that the cluster no longer has. What
// cannot be restored is in the plan's Skipped, and so is what depends on it.
func (r *Record) Rollback(s *State, collected []string) *Plan {
	b := &rollback{app: r.App, want: r.scope(r.Before), now: s, collected: collected}
	if b.want.Sources == nil { // that apply has not touched them
		b.want.Sources = r.scope(s).Sources
	}
	p := b.plan()
	for b.skipBlocked(p) {
		p = b.plan()
	}
	p.Undoes, p.Skipped = r.Time, b.skipped
	if r.After != nil {
		applied, current := r.After.settings(), s.settings()
		for i, c := range p.Changes {
			p.Changes[i].ChangedSince = !maps.Equal(applied[item{c.Kind, c.Name}], current[item{c.Kind, c.Name}])
		}
	}
	for i, c := range p.Changes {
		switch {
		case c.Kind == KindFunction && c.Action == Create:
			p.Changes[i].SetMarks = setting.Marks // the cluster takes it for a new function
			p.warnOfAliases(c.Name, r.Before, "were deleted with it, and are not restored")
		case c.Kind == KindFunction && c.Action == Delete:
			p.warnOfAliases(c.Name, s, "will be deleted with it")
		case c.Kind == KindSource && c.Action == Create:
			p.Warnings = append(p.Warnings, fmt.Sprintf("source %s has lost its position, and starts at the %s message",
				c.Name, cmp.Or(c.Source.Spec.Start, api.StartLatest)))
		}
	}
	return p
}

func (p *Plan) warnOfAliases(function string, s *State, fate string) {
	if aliases := slices.Sorted(maps.Keys(s.Functions[function].AliasURLs)); len(aliases) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the aliases (%s) and published versions of %s %s",
			strings.Join(aliases, ", "), function, fate))
	}
}

// plan is that of a file with the wanted state, and --prune.
func (b *rollback) plan() *Plan {
	f, p := &File{App: b.app}, &Plan{App: b.app, Changes: []Change{}}
	for _, name := range slices.Sorted(maps.Keys(b.want.Functions)) {
		spec := b.want.Functions[name]
		spec.WithMaxRunning = spec.Controls.MaxRunning
		f.Functions = append(f.Functions, &Function{Name: name, Spec: spec, Controls: spec.Controls})
	}
	p.addFunctions(f, b.now)
	for _, name := range slices.Sorted(maps.Keys(b.want.Schedules)) {
		want := &Schedule{Name: name, Spec: b.want.Schedules[name]}
		want.Spec.SinceMs = 0
		f.Schedules = append(f.Schedules, want)
		p.addSchedule(want, b.now, nil)
	}
	for _, name := range slices.Sorted(maps.Keys(b.want.Sources)) {
		want := &Source{Name: name, Spec: b.want.Sources[name]}
		want.Spec.ID = ""
		f.Sources = append(f.Sources, want)
		p.addSource(want, b.now)
	}
	p.addDeletions(f, b.now, f.deletions(b.now))
	return p
}

// skipBlocked makes the current state the wanted one for each change that cannot be made. It reports whether there was
// any: that may block others.
func (b *rollback) skipBlocked(p *Plan) (found bool) {
	for _, c := range p.Changes {
		reasons := b.obstacles(&c)
		if len(reasons) == 0 || b.skips(c.Kind, c.Name) {
			continue
		}
		found, b.skipped = true, append(b.skipped, Skip{c.Kind, c.Name, strings.Join(reasons, "; ")})
		b.want.copy(b.now, c.Kind, c.Name)
	}
	return found
}

func (b *rollback) skips(kind, name string) bool {
	return slices.ContainsFunc(b.skipped, func(s Skip) bool { return s.Kind == kind && s.Name == name })
}

// obstacles says why a change cannot be made.
func (b *rollback) obstacles(c *Change) (reasons []string) {
	if owner := b.now.owner(c.Kind, c.Name); owner != "" && owner != b.app {
		return []string{"it now belongs to the application " + owner}
	}
	switch {
	case c.Schedule != nil:
		return b.missing(c.Schedule.Spec.Function)
	case c.Source != nil:
		return b.sourceObstacles(c.Source)
	case c.Function == nil && c.Kind == KindFunction:
		return b.skippedCallers(c.Name)
	case c.Function == nil:
		return nil
	case b.now.Functions[c.Name].Runtime == api.RuntimeModel:
		return []string{"a model of an attached server now has its name"}
	}
	if spec := &c.Function.Spec; c.Deploy {
		if slices.ContainsFunc(artifactsOf(spec), func(d string) bool { return slices.Contains(b.collected, d) }) {
			reasons = append(reasons, "its code or a layer has been garbage collected (apply the earlier source instead)")
		}
		reasons = append(reasons, b.deletedSecrets(slices.Sorted(maps.Values(spec.Secrets))...)...)
	}
	if async := c.Function.Controls.Async; c.SetAsync {
		reasons = append(reasons, b.missing(async.OnSuccess, async.OnFailure, async.Then)...)
	}
	return reasons
}

func (b *rollback) sourceObstacles(want *Source) []string {
	_, problem := want.missingBroker(b.now.Brokers)
	if now, exists := b.now.Sources[want.Name]; exists {
		_, problem = want.conflict(&now)
	}
	if problem != "" {
		return []string{problem}
	}
	return append(b.missing(want.Spec.Function), b.deletedSecrets(want.Spec.Secret)...)
}

func (b *rollback) deletedSecrets(names ...string) (reasons []string) {
	for _, name := range slices.Compact(names) {
		if name != "" && !slices.Contains(b.now.Secrets, name) {
			reasons = append(reasons, fmt.Sprintf("the secret %s was deleted (run rubato secret set %[1]s)", name))
		}
	}
	return reasons
}

// missing names the targets that will not exist. A function that is created again has no aliases or earlier versions.
func (b *rollback) missing(targets ...string) (reasons []string) {
	for _, target := range slices.Compact(targets) {
		name, qualifier, _ := strings.Cut(target, ":")
		_, restored := b.want.Functions[name]
		if target != "" && !b.now.has(target) && (!restored || qualifier != "") {
			reasons = append(reasons, fmt.Sprintf("it calls %s, which no longer exists", target))
		}
	}
	return reasons
}

// skippedCallers names what stays as it is, and needs a function.
func (b *rollback) skippedCallers(function string) (reasons []string) {
	for _, s := range b.skipped {
		called := []string{b.now.trigger(s.Kind, s.Name).function}
		if f := b.now.Functions[s.Name]; s.Kind == KindFunction {
			called = append(destinations(f.Controls), f.Calls...)
		}
		if slices.Contains(called, function) {
			reasons = append(reasons, fmt.Sprintf("the %s %s still calls it", s.Kind, s.Name))
		}
	}
	return reasons
}
