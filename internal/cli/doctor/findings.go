package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/console"
)

// Severities of findings, the worst first.
const (
	severityProblem = "problem" // something fails, or will within days
	severityWarning = "warning" // the next failure would hurt
	severityNote    = "note"    // good to know; nothing needs to be done
)

var severities = []string{severityProblem, severityWarning, severityNote}

// finding is one problem, at one or more parts of the cluster.
type finding struct {
	Severity string   `json:"severity"`
	Where    []string `json:"where"`
	Problem  string   `json:"problem"`
	Fix      string   `json:"fix"`
}

// Diagnosis is what "rubato doctor" prints.
type Diagnosis struct {
	Findings []finding `json:"findings"`
	// Checked are the parts of the cluster, by kind.
	Checked []partCount `json:"examined"`
	// Unchecked says what doctor could not look at, and how to do so.
	Unchecked []string `json:"unchecked"`
}

// partCount counts the parts of one kind, and those without problems and warnings.
type partCount struct {
	Kind  string `json:"kind"`
	Count int    `json:"count"`
	Fine  int    `json:"fine"`
	parts []string
}

// add records a problem. The same problem at several places is one finding.
func (d *Diagnosis) add(severity, where, problem, fix string) {
	for i := range d.Findings {
		f := &d.Findings[i]
		if f.Severity == severity && f.Problem == problem && f.Fix == fix {
			if !slices.Contains(f.Where, where) {
				f.Where = append(f.Where, where)
			}
			return
		}
	}
	d.Findings = append(d.Findings, finding{severity, []string{where}, problem, fix})
}

// part notes that a part was checked, and returns its name for findings. Several gateways can report the same part.
func (d *Diagnosis) part(kind, name string) string {
	name = kind + " " + name
	for i := range d.Checked {
		if e := &d.Checked[i]; e.Kind == kind {
			if !slices.Contains(e.parts, name) {
				e.parts = append(e.parts, name)
			}
			return name
		}
	}
	d.Checked = append(d.Checked, partCount{Kind: kind, parts: []string{name}})
	return name
}

func (d *Diagnosis) skipped(format string, args ...any) {
	if s := fmt.Sprintf(format, args...); !slices.Contains(d.Unchecked, s) {
		d.Unchecked = append(d.Unchecked, s)
	}
}

// finish sorts the findings and counts the parts that are fine.
func (d *Diagnosis) finish() {
	slices.SortStableFunc(d.Findings, func(a, b finding) int {
		return cmp.Compare(slices.Index(severities, a.Severity), slices.Index(severities, b.Severity))
	})
	for i := range d.Findings {
		slices.Sort(d.Findings[i].Where)
	}
	for i := range d.Checked {
		e := &d.Checked[i]
		e.Count = len(e.parts)
		for _, p := range e.parts {
			if !slices.ContainsFunc(d.Findings, func(f finding) bool {
				return f.Severity != severityNote && slices.Contains(f.Where, p)
			}) {
				e.Fine++
			}
		}
	}
}

// ToDo counts the findings that somebody should act on.
func (d *Diagnosis) ToDo() (n int) {
	for i := range d.Findings {
		if d.Findings[i].Severity != severityNote {
			n++
		}
	}
	return n
}

// maxPlaces limits the places of a finding that are printed. JSON has all.
const maxPlaces = 8

// joinPlaces lists the places of a finding, like "node edge/a, edge/b, scheduler edge/a".
func joinPlaces(where []string) string {
	var b strings.Builder
	last := ""
	for i, w := range where[:min(len(where), maxPlaces)] {
		kind := w[:strings.LastIndexByte(w, ' ')+1]
		if i > 0 {
			b.WriteString(", ")
		}
		if kind == last {
			w = w[len(kind):]
		}
		b.WriteString(w)
		last = kind
	}
	if n := len(where) - maxPlaces; n > 0 {
		fmt.Fprintf(&b, " and %d more", n)
	}
	return b.String()
}

// Text formats the diagnosis for a terminal of the given width; 0 means console.DefaultWidth.
func (d *Diagnosis) Text(width int) string {
	width = cmp.Or(width, console.DefaultWidth)
	var b strings.Builder
	block := func(head, text string) {
		const left = 9
		for i, line := range console.Wrap(text, max(width-left, console.MinWidth)) {
			if i > 0 {
				head = ""
			}
			fmt.Fprintf(&b, "%-*s%s\n", left, head, line)
		}
	}
	for _, f := range d.Findings {
		block(strings.ToUpper(f.Severity), joinPlaces(f.Where)+": "+f.Problem)
		block("", f.Fix)
		b.WriteByte('\n')
	}
	var fine []string
	for _, e := range d.Checked {
		s := fmt.Sprintf("%d %s", e.Fine, e.Kind)
		if e.Fine < e.Count {
			s = fmt.Sprintf("%d of %d %s", e.Fine, e.Count, e.Kind)
		}
		if e.Count > 1 {
			s += "s"
		}
		if e.Fine > 0 {
			fine = append(fine, s)
		}
	}
	if len(fine) > 0 {
		block("FINE", strings.Join(fine, ", "))
	}
	var zones []string
	for _, s := range d.Unchecked {
		if zone, ok := strings.CutSuffix(s, addGateway); ok {
			zones = append(zones, zone)
		} else {
			block("SKIPPED", s)
		}
	}
	if len(zones) == 1 {
		block("SKIPPED", zones[0]+addGateway)
	} else if len(zones) > 1 {
		block("SKIPPED", joinPlaces(zones)+". Add a gateway of each to --server.")
	}
	return b.String()
}
