package manifest

import (
	"fmt"
	"strings"
	"time"
)

var signs = map[Action]string{Create: "+", Update: "~", Adopt: "~", Delete: "-"}

// String returns the plan as people read it.
func (p *Plan) String() string {
	var b strings.Builder
	rollback := !p.Undoes.IsZero()
	if rollback {
		fmt.Fprintf(&b, "%s: back to before the apply of %s\n", p.App, p.Undoes.UTC().Format(time.DateTime+" MST"))
	}
	for _, c := range p.Changes {
		fmt.Fprintf(&b, "%s %v", signs[c.Action], &c)
		if c.Action == Adopt {
			fmt.Fprintf(&b, " (created by hand; it will belong to %s)", p.App)
		}
		if p.Waves != nil && Replaces(c) {
			fmt.Fprintf(&b, " (in waves: %s)", strings.Join(p.Waves, ", "))
		} else if p.Waves != nil && c.Deploy {
			b.WriteString(" (new, so it reaches all zones at once, and stays after an abort)")
		}
		if c.ChangedSince {
			b.WriteString(" (changed since that apply; this is undone too)")
		}
		b.WriteString("\n")
		for _, f := range c.Fields {
			fmt.Fprintf(&b, "    %v\n", f)
		}
	}
	for _, c := range p.Prunable {
		fmt.Fprintf(&b, "%s %s is no longer in the file: --prune would delete it\n", c.Kind, c.Name)
	}
	for _, s := range p.Skipped {
		fmt.Fprintf(&b, "! cannot roll back %s %s: %s\n", s.Kind, s.Name, s.Reason)
	}
	for _, w := range p.Warnings {
		fmt.Fprintf(&b, "warning: %s\n", w)
	}
	switch {
	case len(p.Changes)+len(p.Skipped) > 0:
		fmt.Fprintf(&b, "%s: %s planned\n", p.App, count(len(p.Changes), "change"))
	case rollback:
		fmt.Fprintf(&b, "%s is already rolled back\n", p.App)
	default:
		fmt.Fprintf(&b, "%s is up to date\n", p.App)
	}
	return b.String()
}

func (f Field) String() string {
	switch {
	case f.From == "":
		return "+ " + f.Key + ": " + f.To
	case f.To == "":
		return "- " + f.Key + ": " + f.From
	}
	return "~ " + f.Key + ": " + f.From + " -> " + f.To
}

// Progress says which changes are done, after a failure.
func (p *Plan) Progress() string {
	var done, rest []string
	for _, c := range p.Changes {
		if c.Done {
			done = append(done, c.String())
		} else {
			rest = append(rest, c.String())
		}
	}
	if len(done) == 0 {
		done = []string{"nothing"}
	}
	return "done: " + strings.Join(done, ", ") + "\nremaining: " + strings.Join(rest, ", ")
}
