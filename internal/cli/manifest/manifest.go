// Package manifest reads the file of "rubato apply", and plans the changes that make a tenant match it, or that
// undo them. It does no I/O: package deploy packs the code, reads the tenant's state, stores the Record and carries
// out the plan. A function's keys are those of package setting. Nothing here is safe for concurrent use.
package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// MaxBytes limits the size of a file. A larger one is rejected.
const MaxBytes = 1 << 20

// File is an application. It collects the errors of all stages, so that Err reports them at once.
type File struct {
	App       string
	Functions []*Function
	Schedules []*Schedule
	Sources   []*Source
	Rollout   Rollout
	// OptionalBrokers makes a plan leave out a new source whose broker the cluster lacks. Otherwise that is an error.
	OptionalBrokers bool

	name     string
	problems []problem
	warnings []string
	// objections are errors unless the file is applied already, which an earlier release may have done.
	objections []string
}

// Entry is a function, a schedule or a source as it is written.
type Entry struct {
	Name     string
	Line     int
	Settings []Setting
	// Broken means that an error has been reported. Checks that could report its consequences skip the entry.
	Broken bool
}

// Setting is a key of an entry.
type Setting struct {
	Key  string
	Line int
	// Values are written as on the command line. A repeatable flag can have any number, other keys have one.
	Values []string
}

// Function is an entry of "functions". The caller of Parse derives Spec and Controls from its settings.
type Function struct {
	Entry
	Spec     client.Function
	Controls api.Controls
}

// Schedule is an entry of "schedules".
type Schedule struct {
	Entry
	Spec api.Schedule
}

// entries returns those of one kind.
func (f *File) entries(kind string) (out []*Entry) {
	switch kind {
	case KindFunction:
		for _, fn := range f.Functions {
			out = append(out, &fn.Entry)
		}
	case KindSchedule:
		for _, s := range f.Schedules {
			out = append(out, &s.Entry)
		}
	case KindSource:
		for _, s := range f.Sources {
			out = append(out, &s.Entry)
		}
	}
	return out
}

// items returns the set of what the file names.
func (f *File) items() map[item]bool {
	out := map[item]bool{}
	for _, kind := range []string{KindFunction, KindSchedule, KindSource} {
		for _, e := range f.entries(kind) {
			out[item{kind, e.Name}] = true
		}
	}
	return out
}

// Value returns the value of a key that is not repeatable, or "".
func (e *Entry) Value(key string) string {
	if s := e.setting(key); s != nil && len(s.Values) > 0 {
		return s.Values[0]
	}
	return ""
}

// LineOf returns the line of the first of keys that the entry has, or else its own.
func (e *Entry) LineOf(keys ...string) int {
	for _, key := range keys {
		if s := e.setting(key); s != nil {
			return s.Line
		}
	}
	return e.Line
}

func (e *Entry) setting(key string) *Setting {
	if i := slices.IndexFunc(e.Settings, func(s Setting) bool { return s.Key == key }); i >= 0 {
		return &e.Settings[i]
	}
	return nil
}

// problem is an error at a line; 0 means the whole file.
type problem struct {
	line int
	text string
}

// Reject reports an error in an entry.
func (f *File) Reject(e *Entry, line int, format string, args ...any) {
	e.Broken = true
	f.errorf(line, "%s: %s", e.Name, fmt.Sprintf(format, args...))
}

func (f *File) errorf(line int, format string, args ...any) {
	f.problems = append(f.problems, problem{line, fmt.Sprintf(format, args...)})
}

// maxProblems limits the errors that are printed. The others are only counted.
const maxProblems = 100

// Err returns all errors so far in the order of their lines, each as FILE:LINE: TEXT, or nil.
func (f *File) Err() error {
	if len(f.problems) == 0 {
		return nil
	}
	if f.name == "" { // a File that was not parsed has no lines
		var errs []error
		for _, p := range f.problems {
			errs = append(errs, errors.New(p.text))
		}
		return errors.Join(errs...)
	}
	slices.SortStableFunc(f.problems, func(a, b problem) int { return cmp.Compare(a.line, b.line) })
	lines := []string{fmt.Sprintf("%s has %s; nothing was changed", f.name, count(len(f.problems), "error"))}
	for _, p := range f.problems[:min(len(f.problems), maxProblems)] {
		lines = append(lines, fmt.Sprintf("%s:%d: %s", f.name, max(p.line, 1), p.text))
	}
	return errors.New(strings.Join(lines, "\n"))
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// messages splits an error of package api into its parts, without the name of their kind.
func messages(err error) (out []string) {
	if err == nil {
		return nil
	}
	for line := range strings.SplitSeq(err.Error(), "\n") {
		out = append(out, strings.ReplaceAll(line, api.ErrInvalid.Error()+": ", ""))
	}
	return out
}
