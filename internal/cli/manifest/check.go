package manifest

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// anyName stands for names that the gateway adds, so that package api can validate the rest.
const anyName = "any"

// Check reports the settings that a gateway would reject, as far as they do not depend on the cluster. Call it once,
// after the functions have their Spec and Controls.
func (f *File) Check() {
	for _, fn := range f.Functions {
		err := fn.Controls.Validate()
		if !fn.Broken {
			err = errors.Join(err, fn.validate())
		}
		f.rejectAll(&fn.Entry, err)
	}
	for _, s := range f.Schedules {
		if s.Spec.Cron == "" || s.Spec.Function == "" {
			continue
		}
		_, err := cron.Parse(s.Spec.Cron, s.Spec.TimeZone)
		r := api.Resource{Kind: api.KindSchedule, Tenant: anyName, Name: s.Name, Schedule: new(s.Spec)}
		r.Schedule.Zone = cmp.Or(s.Spec.Zone, anyName)
		f.rejectAll(&s.Entry, errors.Join(r.Validate(), err))
	}
}

func (fn *Function) validate() error {
	s := &fn.Spec
	v := api.Function{
		Tenant: anyName, Name: s.Name, Runtime: s.Runtime, Artifact: s.Artifact, ArtifactBytes: s.ArtifactBytes,
		MemoryMB: s.MemoryMB, Timeout: time.Duration(s.TimeoutMs) * time.Millisecond, Env: s.Env, MinWarm: s.MinWarm,
		Needs: api.Labels{Arch: s.Arch, Accelerator: s.Accelerator, Tags: s.Tags}, Extras: s.Extras,
		Objective: api.Objective{
			Deadline: time.Duration(s.ObjectiveDeadlineMs) * time.Millisecond, Share: s.ObjectiveShare,
			PriceWeight: s.PriceWeight, MissWeight: s.MissWeight,
		},
	}
	if v.SingleServer && len(v.Sites) == 0 {
		v.Sites = []string{anyName}
	}
	return gateway.Validate(&v)
}

// rejectAll reports each part of an error of package api at the key that it is about.
func (f *File) rejectAll(e *Entry, err error) {
	for _, m := range messages(err) {
		f.Reject(e, e.lineFor(m), "%s", m)
	}
}

// subjects has the words of messages that are not the key itself.
var subjects = map[string]string{
	"run-timeout": "timeout", "only-zone": "zone", "max-age": "maximum age", "cors-origin": "origin",
}

// lineFor returns the line of the key that a message names first, or else the entry's.
func (e *Entry) lineFor(message string) int {
	spaced := strings.NewReplacer("-", " ", "_", " ")
	message = " " + spaced.Replace(message)
	line, first := e.Line, len(message)
	for _, s := range e.Settings {
		if at := strings.Index(message, " "+spaced.Replace(cmp.Or(subjects[s.Key], s.Key))); at >= 0 && at < first {
			line, first = s.Line, at
		}
	}
	return line
}

// checkState reports what the file needs and the tenant lacks, and what belongs to somebody else.
func (f *File) checkState(s *State, pruned []string) {
	known := slices.Collect(maps.Keys(s.Functions))
	for _, fn := range f.Functions {
		known = append(known, fn.Name)
	}
	checkTarget := func(e *Entry, key, target string) {
		name, qualifier, _ := strings.Cut(target, ":")
		switch {
		case api.CheckTarget(target) != nil: // empty, or reported by Check
		case slices.Contains(pruned, name):
			f.Reject(e, e.LineOf(key), "%s: %s is no longer in the file, so --prune would delete it", key, name)
		case !slices.Contains(known, name):
			f.Reject(e, e.LineOf(key), "%s: no function %s in the file or in the cluster%s", key, name,
				suggest(name, known))
		case qualifier != "" && !s.has(target):
			f.Reject(e, e.LineOf(key), "%s: %s does not exist: first deploy %s, and run rubato alias or rubato publish",
				key, target, name)
		}
	}
	for _, fn := range f.Functions {
		before := s.Functions[fn.Name]
		if before.Runtime == api.RuntimeModel {
			f.Reject(&fn.Entry, fn.Line, "a model of an attached server has this name: choose another")
		}
		f.checkOwner(&fn.Entry, before.App, "delete")
		checkTarget(&fn.Entry, "on-success", fn.Controls.Async.OnSuccess)
		checkTarget(&fn.Entry, "on-failure", fn.Controls.Async.OnFailure)
		for _, name := range slices.Compact(slices.Sorted(maps.Values(fn.Spec.Secrets))) {
			if api.CheckResourceName(api.KindSecret, name) == nil && !slices.Contains(s.Secrets, name) {
				f.Reject(&fn.Entry, fn.LineOf("secret"), "no secret %s%s: run rubato secret set %s", name,
					suggest(name, s.Secrets), name)
			}
		}
	}
	for _, sc := range f.Schedules {
		f.checkOwner(&sc.Entry, s.Schedules[sc.Name].App, "schedule delete")
		checkTarget(&sc.Entry, "function", sc.Spec.Function)
		if zones := f.zonesOf(sc.Spec.Function, s); sc.Spec.Zone != "" && !allows(zones, sc.Spec.Zone) {
			f.Reject(&sc.Entry, sc.LineOf("zone"), "zone: %s runs only in %s", sc.Spec.Function, strings.Join(zones, ", "))
		}
	}
}

// checkScheduleCount reports the first schedule that the tenant has no capacity for. A plan deletes last, so schedules
// that it prunes count too.
func (f *File) checkScheduleCount(s *State) {
	n := len(s.Schedules)
	for _, sc := range f.Schedules {
		if _, exists := s.Schedules[sc.Name]; exists {
			continue
		}
		if n++; n > gateway.MaxSchedules {
			f.Reject(&sc.Entry, sc.Line, "a tenant can have at most %d schedules, and this one has %d before apply "+
				"adds or prunes any", gateway.MaxSchedules, len(s.Schedules))
			return
		}
	}
}

// zonesOf returns the zones that a target will be pinned to. Those of older versions are unknown, and count as all.
func (f *File) zonesOf(target string, s *State) []string {
	for _, fn := range f.Functions {
		if fn.Name == target {
			return fn.Spec.Sites
		}
	}
	return s.Functions[target].Sites
}

func allows(zones []string, zone string) bool { return len(zones) == 0 || slices.Contains(zones, zone) }

func (f *File) checkOwner(e *Entry, owner, deleteCommand string) {
	if owner != "" && f.App != "" && owner != f.App {
		f.Reject(e, e.Line, "belongs to the application %s: choose another name, or first run rubato %s %s",
			owner, deleteCommand, e.Name)
	}
}
