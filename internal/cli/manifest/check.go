package manifest

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/setting"
)

// anyName stands for names that the gateway adds, so that package api can validate the rest.
const anyName = "any"

// Check reports the settings that a gateway would reject, as far as they do not depend on the cluster. Call it once,
// after the functions have their Spec and Controls.
func (f *File) Check() {
	for _, fn := range f.Functions {
		broken := fn.Broken
		var keys []string
		for _, s := range slices.Backward(setting.All) { // details, such as port, before what they refine
			keys = append(keys, s.Key)
		}
		f.rejectAll(&fn.Entry, keys, func(without string) error { return fn.validate(without, broken) })
	}
	for _, s := range f.Schedules {
		if s.Spec.Cron != "" && s.Spec.Function != "" {
			keys := []string{"method", "path", "payload", PayloadFile, "zone", "time-zone", "function", "cron"}
			f.rejectAll(&s.Entry, keys, s.validate)
		}
	}
	for _, s := range f.Sources {
		if s.complete() {
			keys := []string{"secret", "start", "order", "zone", "function", "topic", "topics", "broker"}
			f.rejectAll(&s.Entry, keys, s.validate)
		}
	}
}

// rejectAll reports each error of validate at the first of keys without which it disappears.
func (f *File) rejectAll(e *Entry, keys []string, validate func(without string) error) {
	for _, m := range messages(validate("")) {
		line := e.Line
		if i := slices.IndexFunc(keys, func(key string) bool {
			return e.setting(key) != nil && !slices.Contains(messages(validate(key)), m)
		}); i >= 0 {
			line = e.LineOf(keys[i])
		}
		f.Reject(e, line, "%s", m)
	}
}

// validate leaves out the version of a broken function, which has none.
func (fn *Function) validate(without string, broken bool) error {
	v, controls := Stored(&fn.Spec), fn.Controls
	if v.Tenant = anyName; without != "" {
		setting.Find(without).Clear(v, &controls)
	}
	if broken {
		return controls.Validate()
	}
	if v.SingleServer && len(v.Sites) == 0 {
		v.Sites = []string{anyName}
	}
	return errors.Join(controls.Validate(), manage.Validate(v))
}

func (s *Schedule) validate(without string) error {
	spec := s.Spec
	fields := map[string]*string{
		"cron": &spec.Cron, "function": &spec.Function, "time-zone": &spec.TimeZone, "zone": &spec.Zone,
		"payload": &spec.Payload, PayloadFile: &spec.Payload, "path": &spec.Path, "method": &spec.Method,
	}
	if without != "" {
		*fields[without] = ""
	}
	spec.Zone = cmp.Or(spec.Zone, anyName)
	_, err := cron.Parse(spec.Cron, spec.TimeZone)
	r := api.Resource{Kind: api.KindSchedule, Tenant: anyName, Name: s.Name, Schedule: &spec}
	return errors.Join(r.Validate(), err)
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
		checkTarget(&fn.Entry, "then", fn.Controls.Async.Then)
		for _, name := range slices.Compact(slices.Sorted(maps.Values(fn.Spec.Secrets))) {
			f.checkSecret(&fn.Entry, name, s)
		}
	}
	for _, sc := range f.Schedules {
		f.checkOwner(&sc.Entry, s.Schedules[sc.Name].App, "schedule delete")
		checkTarget(&sc.Entry, "function", sc.Spec.Function)
		f.checkZone(&sc.Entry, sc.Spec.Function, sc.Spec.Zone, s)
	}
	for _, so := range f.Sources {
		f.checkSource(so, s)
		f.checkOwner(&so.Entry, s.Sources[so.Name].App, "source rm")
		checkTarget(&so.Entry, "function", so.Spec.Function)
		f.checkSecret(&so.Entry, so.Spec.Secret, s)
		if zone := cmp.Or(so.Spec.Zone, s.Sources[so.Name].Zone); zone != api.AllZones {
			f.checkZone(&so.Entry, so.Spec.Function, zone, s)
		}
	}
	checkCount(f, KindSchedule, s.Schedules, manage.MaxSchedules)
	checkCount(f, KindSource, s.Sources, manage.MaxSources)
}

// checkSecret leaves an invalid name to Check.
func (f *File) checkSecret(e *Entry, name string, s *State) {
	if api.CheckResourceName(api.KindSecret, name) == nil && !slices.Contains(s.Secrets, name) {
		f.Reject(e, e.LineOf("secret"), "no secret %s%s: run rubato secret set %s", name, suggest(name, s.Secrets), name)
	}
}

// checkZone reports a trigger in a zone where its function cannot run.
func (f *File) checkZone(e *Entry, target, zone string, s *State) {
	if zones := f.zonesOf(target, s); zone != "" && !allows(zones, zone) {
		f.Reject(e, e.LineOf("zone"), "zone: %s runs only in %s, not in %s", target, strings.Join(zones, ", "), zone)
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

func allows(zones []string, zone string) bool {
	return api.IsZonePattern(zone) || api.ZoneAllowed(zones, zone)
}

func (f *File) checkOwner(e *Entry, owner, deleteCommand string) {
	if owner != "" && f.App != "" && owner != f.App {
		f.Reject(e, e.Line, "belongs to the application %s: choose another name, or first run rubato %s %s",
			owner, deleteCommand, e.Name)
	}
}
