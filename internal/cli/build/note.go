package build

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/cli/input"
)

// Note is something that a build tells its user.
type Note struct {
	Kind NoteKind
	// Subject is the path, image or example that Text is about, or empty.
	Subject, Text string
}

// NoteKind lets a command choose which notes to print.
type NoteKind int

// The kinds of notes. One of the kind Detected says what a plan shows too.
const (
	Info NoteKind = iota
	Detected
	Warning
)

func (n Note) String() string {
	s := n.Text
	if n.Subject != "" {
		s = n.Subject + ": " + s
	}
	if n.Kind == Warning {
		s = "warning: " + s
	}
	return s
}

// Brief is String for a command that names the function itself.
func (n Note) Brief() string {
	n.Subject = ""
	return n.String()
}

func (b *Build) notef(kind NoteKind, subject, format string, args ...any) {
	b.Notify(Note{kind, subject, fmt.Sprintf(format, args...)})
}

func (b *Build) warnf(format string, args ...any) { b.notef(Warning, "", format, args...) }

// objectf notes a danger that stops the deployment. It is no error of the build, since a version that is deployed
// already must not keep its application from being applied.
func (b *Build) objectf(format string, args ...any) {
	b.objections = append(b.objections, fmt.Sprintf(format, args...))
}

// Objection returns why the version of the last Resolve must not be deployed, or nil. isNew: it is its function's
// first.
func (b *Build) Objection(isNew bool) error {
	all := slices.Concat(b.packed, b.objections)
	if isNew && b.sessions != "" {
		all = append(all, fmt.Sprintf("%s can keep sessions in memory, which fail unless one process gets all calls: "+
			"deploy with --single-server, or with --single-server=false if the server keeps none (app.yaml: "+
			"single-server)", b.sessions))
	}
	if len(all) == 0 {
		return nil
	}
	return input.Usage("%s", strings.Join(all, "\n"))
}

// Error is an error that the value of one setting has caused. Other errors of a build are about the code.
type Error struct {
	Key string
	Err error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

func usage(key, format string, args ...any) error { return &Error{key, input.Usage(format, args...)} }
