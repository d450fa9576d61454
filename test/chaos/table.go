package chaos

import (
	"fmt"
	"strings"
	"time"
)

// row is a fault and what callers saw of it.
type row struct {
	title string
	*verdict
}

// table writes what callers saw. docs/evidence/measurements.md summarizes it.
func table(rows []row) string {
	var b strings.Builder
	b.WriteString("| fault | calls with a key | failed | other calls | failed | p50 | p99 | other zones | failed |\n")
	b.WriteString("|---|---|---|---|---|---|---|---|---|\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %s | %s | %d | %d |\n", r.title, r.keyed, r.late, r.other,
			r.failed, ms(quantile(r.pause, .5)), ms(quantile(r.pause, .99)), r.away, r.harmed)
	}
	return b.String()
}

// sourceTable writes what the functions of sources saw.
func sourceTable(phases []phase) string {
	var b strings.Builder
	b.WriteString("| fault of a source | times | messages | repeats | longest pause | longest delay of a message |\n")
	b.WriteString("|---|---|---|---|---|---|\n")
	for _, p := range phases {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %s | %s |\n",
			p.title, p.faults, p.handled, p.repeats, ms(p.pause), ms(p.delay))
	}
	return b.String()
}

// ms rounds to two digits: the third differs from run to run.
func ms(d time.Duration) string {
	n := d.Milliseconds()
	for step := int64(10); n >= 10*step; step *= 10 {
		if n < 100*step {
			n = (n + step/2) / step * step
		}
	}
	return fmt.Sprintf("%d ms", n)
}
