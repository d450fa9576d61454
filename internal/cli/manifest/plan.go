package manifest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/rollout"
	"github.com/rubato-faas/rubato/internal/setting"
)

// State is what a tenant has, by name.
type State struct {
	Functions map[string]client.Function `json:"functions"`
	Schedules map[string]api.Schedule    `json:"schedules"`
	// Sources is nil if they are unknown, as in a record of 0.5.0. A rollback then leaves them alone.
	Sources map[string]api.EventSource `json:"sources,omitzero"`
	Secrets []string                   `json:"-"`
	// Brokers are needed only by a plan that creates a source.
	Brokers []api.Broker `json:"-"`
}

// owner returns the application of a function, schedule or source, or "".
func (s *State) owner(kind, name string) string {
	if kind == KindFunction {
		return s.Functions[name].App
	}
	return s.trigger(kind, name).app
}

// copy makes a function, schedule or source the same as in another state, where it may be absent.
func (s *State) copy(from *State, kind, name string) {
	switch kind {
	case KindFunction:
		copyEntry(s.Functions, from.Functions, name)
	case KindSchedule:
		copyEntry(s.Schedules, from.Schedules, name)
	case KindSource:
		copyEntry(s.Sources, from.Sources, name)
	}
}

func copyEntry[V any](to, from map[string]V, name string) {
	delete(to, name)
	if v, ok := from[name]; ok {
		to[name] = v
	}
}

// has reports whether a function exists, and its alias if the target names one. Versions are unknown, and count.
func (s *State) has(target string) bool {
	name, qualifier, _ := strings.Cut(target, ":")
	_, isVersion := api.ParseVersion(qualifier)
	f, exists := s.Functions[name]
	return exists && (qualifier == "" || isVersion || f.AliasURLs[qualifier] != "")
}

// Action is what a Change does.
type Action string

// The actions. Adopt is an Update of something that belongs to no application.
const (
	Create Action = "create"
	Update Action = "update"
	Adopt  Action = "adopt"
	Delete Action = "delete"
)

// The kinds of what changes.
const (
	KindFunction = "function"
	KindSchedule = "schedule"
	KindSource   = "source"
)

// Change is one step of a Plan.
type Change struct {
	Action Action  `json:"action"`
	Kind   string  `json:"kind"`
	Name   string  `json:"name"`
	Fields []Field `json:"fields,omitempty"`
	// ChangedSince is for a rollback: it also undoes what somebody has changed after the apply.
	ChangedSince bool `json:"changed_since,omitempty"`
	// Done is for the caller to set.
	Done bool `json:"done"`

	// Function, Schedule or Source is what the file wants. A deletion has none.
	Function *Function `json:"-"`
	Schedule *Schedule `json:"-"`
	Source   *Source   `json:"-"`
	// Deploy, SetMaxRunning, SetAsync and SetMarks are the parts of a function that differ.
	Deploy, SetMaxRunning, SetAsync bool               `json:"-"`
	SetMarks                        []*setting.Setting `json:"-"`
}

func (c *Change) String() string { return fmt.Sprint(c.Action, " ", c.Kind, " ", c.Name) }

// Plan makes a tenant match a file, or a Record.
type Plan struct {
	App string `json:"app"`
	// Changes are in the order to carry them out: nothing refers to a function that does not exist yet, or no longer.
	// A new plan after any part of them has the rest.
	Changes []Change `json:"changes"`
	// Prunable are the deletions that were left out.
	Prunable []Change `json:"prunable,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Waves and Rollout are for the caller to set.
	Waves   rollout.Waves   `json:"waves,omitempty"`
	Rollout *rollout.Report `json:"rollout,omitempty"`
	// Undoes is the time of the apply that a rollback undoes, and Skipped is what it cannot restore.
	Undoes  time.Time `json:"undoes,omitzero"`
	Skipped []Skip    `json:"skipped,omitempty"`
}

// Plan compares the file with a tenant's state. With prune, it deletes what the application has applied earlier and
// the file no longer has. The error is that of Err.
func (f *File) Plan(s *State, prune bool) (*Plan, error) {
	p := &Plan{App: f.App, Changes: []Change{}, Warnings: slices.Clone(f.warnings)}
	deletions := f.deletions(s)
	var pruned []string
	if prune {
		pruned = functionsIn(deletions)
	}
	f.checkState(s, pruned)
	if err := f.Err(); err != nil {
		return nil, err
	}
	for _, want := range f.Functions {
		want.Spec.App = f.App
	}
	p.addFunctions(f, s)
	objections := slices.Clone(f.objections)
	for _, want := range f.Schedules {
		want.Spec.App = f.App
		p.addSchedule(want, s, f.zonesOf(want.Spec.Function, s))
		for _, w := range cron.Warnings(want.Spec.Cron) {
			if w = fmt.Sprintf("schedule %s: %s", want.Name, w); want.Spec.Cron == s.Schedules[want.Name].Cron {
				p.Warnings = append(p.Warnings, w)
			} else {
				objections = append(objections, w)
			}
		}
	}
	for _, want := range f.Sources {
		_, exists := s.Sources[want.Name]
		if _, problem := want.missingBroker(s.Brokers); !exists && problem != "" { // with OptionalBrokers
			p.Warnings = append(p.Warnings, fmt.Sprintf("source %s is left out: %s", want.Name, problem))
			continue
		}
		want.Spec.App = f.App
		p.addSource(want, s)
	}
	if len(objections) > 0 && len(p.Changes) > 0 {
		return nil, errors.New(strings.Join(objections, "\n"))
	}
	p.Warnings = append(p.Warnings, objections...)
	if prune {
		p.addDeletions(f, s, deletions)
	} else {
		p.Prunable = deletions
	}
	return p, nil
}

func (p *Plan) addFunctions(f *File, s *State) {
	wanted, names := map[string]*Function{}, []string{}
	for _, fn := range f.Functions {
		wanted[fn.Name], names = fn, append(names, fn.Name)
	}
	var later []Change
	names = destinationsFirst(names, func(name string) api.Controls { return wanted[name].Controls })
	for i, name := range names {
		want := wanted[name]
		before, exists := s.Functions[name]
		if want.Spec.SingleServer && len(want.Spec.Sites) == 0 && before.SingleServer {
			want.Spec.Sites = before.Sites // the gateway has chosen them
		}
		from, had := settings{}, before.Controls
		if exists {
			from = functionSettings(before)
		}
		version := diff(from, functionSettings(want.Spec))
		limit := diff(settingsOf(api.Controls{MaxRunning: had.MaxRunning}),
			settingsOf(api.Controls{MaxRunning: want.Controls.MaxRunning}))
		async := diff(settingsOf(had.Async), settingsOf(want.Controls.Async))
		marks, marked := changedMarks(want, had, exists)
		missing := func(next string) bool {
			_, exists := s.Functions[next]
			return !exists && slices.Contains(names[i+1:], next)
		}
		if len(async) > 0 && slices.ContainsFunc(destinations(want.Controls), missing) { // a cycle
			later = append(later, Change{
				Action: Update, Kind: KindFunction, Name: name, Fields: async, Function: want, SetAsync: true,
			})
			async = nil
		}
		p.add(Change{
			Kind: KindFunction, Name: name, Fields: slices.Concat(version, limit, async, marked), Function: want,
			Deploy: len(version) > 0, SetMaxRunning: len(limit) > 0, SetAsync: len(async) > 0, SetMarks: marks,
		}, exists)
	}
	p.Changes = append(p.Changes, later...)
}

// changedMarks returns the marks that differ, and their fields. The cluster chooses them for a new function, so each
// stays as it is unless the file names it.
func changedMarks(want *Function, had api.Controls, exists bool) (marks []*setting.Setting, fields []Field) {
	for _, mark := range setting.Marks {
		field := Field{Key: mark.Key, To: strconv.FormatBool(mark.IsOn(&want.Controls))}
		if exists {
			field.From = strconv.FormatBool(mark.IsOn(&had))
		}
		if want.Value(mark.Key) != "" && field.From != field.To {
			marks = append(marks, mark)
			fields = append(fields, field)
		}
	}
	return marks, fields
}

func (p *Plan) addSchedule(want *Schedule, s *State, zones []string) {
	before, exists := s.Schedules[want.Name]
	p.warnOfPause(KindSchedule, want.Name, before.Paused)
	if before.SinceMs = 0; exists {
		before.Paused, want.Spec.Paused = false, false
	}
	from, to := settingsOf(before), settingsOf(want.Spec)
	if !exists {
		from = nil
	}
	if want.Spec.Zone == "" { // the gateway keeps it, unless the function cannot run there
		delete(to, "zone")
		if allows(zones, before.Zone) {
			delete(from, "zone")
		}
	}
	p.add(Change{Kind: KindSchedule, Name: want.Name, Fields: diff(from, to), Schedule: want}, exists)
}

// add appends a change unless it has no fields.
func (p *Plan) add(c Change, exists bool) {
	joins := func(f Field) bool { return f.Key == "app" && f.From == "" }
	switch {
	case len(c.Fields) == 0:
		return
	case !exists:
		c.Action = Create
	case slices.ContainsFunc(c.Fields, joins):
		c.Action = Adopt
	default:
		c.Action = Update
	}
	c.Fields = slices.DeleteFunc(c.Fields, joins) // the action says it
	p.Changes = append(p.Changes, c)
}

// deletions lists what only the tenant has of the application: triggers, then functions before their destinations.
func (f *File) deletions(s *State) (out []Change) {
	if f.App == "" {
		return nil
	}
	wanted := f.items()
	for _, t := range s.triggers() {
		if t.app == f.App && !wanted[t.item] {
			out = append(out, Change{Action: Delete, Kind: t.kind, Name: t.name})
		}
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Functions)), func(name string) bool {
		return s.Functions[name].App != f.App || wanted[item{KindFunction, name}]
	})
	names = destinationsFirst(names, func(name string) api.Controls { return s.Functions[name].Controls })
	for _, name := range slices.Backward(names) {
		out = append(out, Change{Action: Delete, Kind: KindFunction, Name: name})
	}
	return out
}

// addDeletions appends them, and warns of their consequences.
func (p *Plan) addDeletions(f *File, s *State, deletions []Change) {
	p.Changes = append(p.Changes, deletions...)
	for _, c := range deletions {
		if c.Kind == KindSource {
			p.Warnings = append(p.Warnings, fmt.Sprintf("deleting source %s discards %s", c.Name, sourceState))
		}
	}
	p.Warnings = append(p.Warnings, f.orphans(s, functionsIn(deletions))...)
}

func functionsIn(changes []Change) (names []string) {
	for _, c := range changes {
		if c.Kind == KindFunction {
			names = append(names, c.Name)
		}
	}
	return names
}

// orphans warns about what is not part of the application, and calls a function that is pruned.
func (f *File) orphans(s *State, pruned []string) (warnings []string) {
	wanted := f.items()
	for _, name := range slices.Sorted(maps.Keys(s.Functions)) {
		for _, next := range destinations(s.Functions[name].Controls) {
			if s.Functions[name].App != f.App && !wanted[item{KindFunction, name}] && slices.Contains(pruned, next) {
				warnings = append(warnings, fmt.Sprintf("%s is a destination of the function %s", next, name))
			}
		}
	}
	for _, t := range s.triggers() {
		if t.app != f.App && !wanted[t.item] && slices.Contains(pruned, t.function) {
			warnings = append(warnings, fmt.Sprintf("%s is called by the %s %s", t.function, t.kind, t.name))
		}
	}
	return warnings
}

// destinationsFirst moves functions before those that call them, except in a cycle. It keeps the order otherwise.
func destinationsFirst(names []string, controls func(name string) api.Controls) (out []string) {
	pending := map[string]bool{}
	for _, name := range names {
		pending[name] = true
	}
	var visit func([]string)
	visit = func(names []string) {
		for _, name := range names {
			if pending[name] {
				pending[name] = false
				visit(destinations(controls(name)))
				out = append(out, name)
			}
		}
	}
	visit(names)
	return out
}

// destinations returns the functions that follow a call, without versions and aliases.
func destinations(c api.Controls) []string {
	names := []string{functionOf(c.Async.OnSuccess), functionOf(c.Async.OnFailure), functionOf(c.Async.Then)}
	return slices.Compact(slices.DeleteFunc(names, func(name string) bool { return name == "" }))
}

func functionOf(target string) string {
	name, _, _ := strings.Cut(target, ":")
	return name
}
