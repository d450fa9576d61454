package manifest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/cron"
)

// State is what a tenant has, by name.
type State struct {
	Functions map[string]client.Function `json:"functions"`
	Schedules map[string]api.Schedule    `json:"schedules"`
	Secrets   []string                   `json:"-"`
}

// owner returns the application of a function or schedule, or "".
func (s *State) owner(kind, name string) string {
	if kind == KindFunction {
		return s.Functions[name].App
	}
	return s.Schedules[name].App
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

	// Function or Schedule is what the file wants. A deletion has neither.
	Function *Function `json:"-"`
	Schedule *Schedule `json:"-"`
	// Deploy, SetMaxRunning and SetAsync are the parts of a function that differ.
	Deploy, SetMaxRunning, SetAsync bool `json:"-"`
}

func (c *Change) String() string { return fmt.Sprint(c.Action, " ", c.Kind, " ", c.Name) }

// Plan makes a tenant match a file, or a Record.
type Plan struct {
	App string `json:"app"`
	// Changes are in the order to carry them out: nothing refers to a function that does not exist yet. A new plan
	// after any part of them has the rest.
	Changes []Change `json:"changes"`
	// Prunable are the deletions that were left out.
	Prunable []Change `json:"prunable,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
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
	f.checkScheduleCount(s)
	if err := f.Err(); err != nil {
		return nil, err
	}
	for _, want := range f.Functions {
		want.Spec.App = f.App
	}
	p.addFunctions(f, s)
	for _, want := range f.Schedules {
		want.Spec.App = f.App
		p.addSchedule(want, s, f.zonesOf(want.Spec.Function, s))
		for _, w := range cron.Warnings(want.Spec.Cron) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("schedule %s: %s", want.Name, w))
		}
	}
	if prune {
		p.Changes, p.Warnings = append(p.Changes, deletions...), append(p.Warnings, f.orphans(s, pruned)...)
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
			Kind: KindFunction, Name: name, Fields: slices.Concat(version, limit, async), Function: want,
			Deploy: len(version) > 0, SetMaxRunning: len(limit) > 0, SetAsync: len(async) > 0,
		}, exists)
	}
	p.Changes = append(p.Changes, later...)
}

func (p *Plan) addSchedule(want *Schedule, s *State, zones []string) {
	before, exists := s.Schedules[want.Name]
	if before.Paused {
		p.Warnings = append(p.Warnings,
			fmt.Sprintf("schedule %s stays paused (rubato schedule resume %[1]s resumes it)", want.Name))
	}
	if before.SinceMs = 0; exists { // a plan neither pauses nor resumes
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

// deletions lists what only the tenant has of the application: schedules, then functions before their destinations.
func (f *File) deletions(s *State) (out []Change) {
	if f.App == "" {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.Schedules)) {
		if s.Schedules[name].App == f.App && !f.hasSchedule(name) {
			out = append(out, Change{Action: Delete, Kind: KindSchedule, Name: name})
		}
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Functions)), func(name string) bool {
		return s.Functions[name].App != f.App || f.hasFunction(name)
	})
	names = destinationsFirst(names, func(name string) api.Controls { return s.Functions[name].Controls })
	for _, name := range slices.Backward(names) {
		out = append(out, Change{Action: Delete, Kind: KindFunction, Name: name})
	}
	return out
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
	for _, name := range slices.Sorted(maps.Keys(s.Functions)) {
		for _, next := range destinations(s.Functions[name].Controls) {
			if s.Functions[name].App != f.App && !f.hasFunction(name) && slices.Contains(pruned, next) {
				warnings = append(warnings, fmt.Sprintf("%s is a destination of the function %s", next, name))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Schedules)) {
		target := functionOf(s.Schedules[name].Function)
		if s.Schedules[name].App != f.App && !f.hasSchedule(name) && slices.Contains(pruned, target) {
			warnings = append(warnings, fmt.Sprintf("%s is called by the schedule %s", target, name))
		}
	}
	return warnings
}

func (f *File) hasFunction(name string) bool {
	return slices.ContainsFunc(f.Functions, func(fn *Function) bool { return fn.Name == name })
}

func (f *File) hasSchedule(name string) bool {
	return slices.ContainsFunc(f.Schedules, func(s *Schedule) bool { return s.Name == name })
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
	names := []string{functionOf(c.Async.OnSuccess), functionOf(c.Async.OnFailure)}
	return slices.Compact(slices.DeleteFunc(names, func(name string) bool { return name == "" }))
}

func functionOf(target string) string {
	name, _, _ := strings.Cut(target, ":")
	return name
}
