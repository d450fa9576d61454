package importer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// application is the file that is being written.
type application struct {
	name                          string
	dir                           string // absolute; paths are relative to it
	functions, schedules, sources []*entry
	notes                         []note
	taken                         map[[2]string]int // by kind and name: the last number that was added to it
	brokers                       map[string]string // names, by the description of their addresses
}

// entry is a function, a schedule or a source.
type entry struct {
	name     string
	settings []*yaml.Node // keys and values in turn
}

// rank orders notes by the harm of overlooking them.
type rank int

const (
	access  rank = iota // a check that no longer protects a function
	omitted             // a function or a trigger
	needed              // a value that the code probably needs
	ignored
)

type note struct {
	rank rank
	text string
}

// maxNoteRunes limits a note. A longer one is cut.
const maxNoteRunes = 500

// note lists something that is not translated.
func (a *application) note(r rank, subject, format string, args ...any) {
	text := fmt.Sprintf("%.80s: %s", subject, fmt.Sprintf(format, args...))
	a.notes = append(a.notes, note{r, printable(fmt.Sprintf("%.*s", maxNoteRunes, text))})
}

// printable makes text safe for a comment and for a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}

// set adds a key. The value is a string, an int, true, a []string or a map[string]string. An empty one adds nothing.
func (e *entry) set(key string, value any) {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch v := value.(type) {
	case string:
		n = scalar(v)
	case []string:
		n.Kind = yaml.SequenceNode
		for _, item := range v {
			n.Content = append(n.Content, scalar(item))
		}
	case map[string]string:
		n.Kind = yaml.MappingNode
		for _, name := range keys(v) {
			n.Content = append(n.Content, scalar(name), scalar(v[name]))
		}
	default:
		n.Value = fmt.Sprint(v)
	}
	if n.Value != "" || len(n.Content) > 0 {
		e.settings = append(e.settings, scalar(key), n)
	}
}

var plainRE = regexp.MustCompile(`^[\w./][\w ./{}+-]*$`)

// scalar returns text that is read back unchanged. So is ${NAME}, because the file declares no variables.
func scalar(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: manifest.Escape(text)}
	if !plainRE.MatchString(text) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

var notInNameRE = regexp.MustCompile(`[^\w-]+`)

// validName turns text into the name of a function, a schedule, a source or a secret.
func validName(text, fallback string) string {
	name := strings.TrimLeft(notInNameRE.ReplaceAllString(text, "-"), "-_")
	return cmp.Or(strings.TrimRight(name[:min(len(name), api.MaxNameLen)], "-_"), fallback)
}

// unique adds a number to a valid name, if another thing of this kind has it.
func (a *application) unique(kind, name string) string {
	if a.taken == nil {
		a.taken = map[[2]string]int{}
	}
	unique, first := name, [2]string{kind, name}
	for a.taken[[2]string{kind, unique}] > 0 {
		a.taken[first]++
		suffix := fmt.Sprint("-", a.taken[first])
		unique = name[:min(len(name), api.MaxNameLen-len(suffix))] + suffix
	}
	a.taken[[2]string{kind, unique}] = 1
	return unique
}

func names(entries []*entry) (all []string) {
	for _, e := range entries {
		all = append(all, e.name)
	}
	return all
}

// addSchedule adds a schedule, or says why it is invalid. On the other platforms, runs overlap.
func (a *application) addSchedule(name string, s api.Schedule) error {
	if len(a.schedules) == manage.MaxSchedules {
		return fmt.Errorf("a tenant can have at most %d schedules", manage.MaxSchedules)
	}
	if _, err := cron.Parse(s.Cron, s.TimeZone); err != nil {
		return err
	}
	name, s.Zone = validName(name, "schedule"), "any"
	if err := (&api.Resource{Kind: api.KindSchedule, Tenant: "any", Name: name, Schedule: &s}).Validate(); err != nil {
		return err
	}
	if _, err := input.Payload(nil, s.Payload, ""); err != nil {
		return err
	}
	e := &entry{name: a.unique("schedule", name)}
	e.set("cron", s.Cron)
	e.set("time-zone", s.TimeZone)
	e.set("function", s.Function)
	e.set("path", s.Path)
	e.set("payload", s.Payload)
	e.set("overlap", true)
	a.schedules = append(a.schedules, e)
	return nil
}

// encode returns the file.
func (a *application) encode(source string, untranslated []string) ([]byte, error) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "# Imported from %s.\n", printable(source))
	if len(untranslated) > 0 {
		fmt.Fprintf(&b, "#\n# Not translated:\n# - %s\n", strings.Join(untranslated, "\n# - "))
	}
	root := &entry{}
	root.set("app", a.name)
	for i, entries := range [][]*entry{a.functions, a.schedules, a.sources} {
		all := &yaml.Node{Kind: yaml.MappingNode}
		for _, e := range entries {
			all.Content = append(all.Content, scalar(e.name), &yaml.Node{Kind: yaml.MappingNode, Content: e.settings})
		}
		if len(entries) > 0 {
			root.settings = append(root.settings, scalar([]string{"functions", "schedules", "sources"}[i]), all)
		}
	}
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	err := errors.Join(e.Encode(&yaml.Node{Kind: yaml.MappingNode, Content: root.settings}), e.Close())
	return b.Bytes(), err
}
