// Package meter counts what tenants use, for billing. It is pure: no goroutines, clock, I/O or locks. Package
// usagestore stores its ledgers, and docs/guides/usage.md says what counts and what a failure can lose.
//
// A node counts its executions in a Tally, since only it sees each of them exactly once. Its Outbox cuts the counts
// into numbered batches, and keeps each until the zone's leader has stored it. The leader adds them to the month's
// Ledger, which also has the number of each node's last batch. So every copy of a ledger knows which batches it
// contains: whichever copy the next leader reads, it adds none of them again. A Summary joins the ledgers of a month.
package meter

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// MaxRows limits the functions in a Tally. Further ones count as the function Other of their tenant, and after
	// twice as many rows as that of the tenant Other.
	MaxRows = 1 << 18
	// Other cannot be the name of a function or a tenant.
	Other = "(other)"
	// ModelPrefix begins the Name.Function of a language model.
	ModelPrefix = "model:"
)

// Name says whose usage is counted. Function is empty for stored bytes.
type Name struct {
	Tenant   string `json:"t"`
	Function string `json:"f,omitempty"`
}

func (n Name) compare(o Name) int {
	return cmp.Or(cmp.Compare(n.Tenant, o.Tenant), cmp.Compare(n.Function, o.Function))
}

// Counts are integers, so that their sums do not depend on the order.
type Counts struct {
	Calls int64 `json:"c,omitempty"`
	RunUs int64 `json:"r,omitempty"`
	// MBMs is the run time in milliseconds, multiplied by the memory in MB.
	MBMs int64 `json:"m,omitempty"`
	// Bytes is the sum of the samples of stored bytes, and PeakBytes the largest one.
	Bytes     int64 `json:"b,omitempty"`
	PeakBytes int64 `json:"p,omitempty"`
	// CPUUs is the CPU time of sandboxes, in and between calls. CPUCalls are the Calls on nodes that meter it.
	CPUUs    int64 `json:"u,omitempty"`
	CPUCalls int64 `json:"uc,omitempty"`
	// StartUs and StartMBMs are as RunUs and MBMs, for the starts that calls have waited for.
	StartUs   int64 `json:"s,omitempty"`
	StartMBMs int64 `json:"sm,omitempty"`
	// WarmMBMs is as MBMs, for the sandboxes that api.Function.MinWarm holds.
	WarmMBMs int64 `json:"w,omitempty"`
}

// Ran returns the Counts of a run time, without a call.
func Ran(d time.Duration, memoryMB int) Counts {
	us := d.Microseconds()
	return Counts{RunUs: us, MBMs: (us*int64(memoryMB) + 500) / 1000}
}

func (c Counts) plus(o Counts) Counts {
	return Counts{
		sum(c.Calls, o.Calls), sum(c.RunUs, o.RunUs), sum(c.MBMs, o.MBMs), sum(c.Bytes, o.Bytes),
		max(c.PeakBytes, o.PeakBytes), sum(c.CPUUs, o.CPUUs), sum(c.CPUCalls, o.CPUCalls),
		sum(c.StartUs, o.StartUs), sum(c.StartMBMs, o.StartMBMs), sum(c.WarmMBMs, o.WarmMBMs),
	}
}

// sum ignores a negative b, and does not overflow.
func sum(a, b int64) int64 { return a + min(max(b, 0), math.MaxInt64-a) }

// Tally has Counts by name. The zero value is empty.
type Tally struct{ rows map[Name]Counts }

// Add adds to the Counts of a name.
func (t *Tally) Add(name Name, c Counts) {
	old, known := t.rows[name]
	if !known {
		if t.rows == nil {
			t.rows = map[Name]Counts{}
		}
		if len(t.rows) >= MaxRows || len(name.Function) > len(ModelPrefix)+api.MaxModelName {
			name.Function = Other
		}
		if _, known = t.rows[name]; !known && len(t.rows) >= 2*MaxRows || len(name.Tenant) > api.MaxNameLen {
			name = Name{Other, Other}
		}
		old = t.rows[name]
	}
	t.rows[name] = old.plus(c)
}

// Len returns the number of names.
func (t *Tally) Len() int { return len(t.rows) }

// Row is one name of a Tally.
type Row struct {
	Name
	Counts
}

// Rows returns the rows, sorted by name.
func (t *Tally) Rows() []Row {
	rows := make([]Row, 0, len(t.rows))
	for _, name := range slices.SortedFunc(maps.Keys(t.rows), Name.compare) {
		rows = append(rows, Row{name, t.rows[name]})
	}
	return rows
}

func (t *Tally) addRows(rows []Row) {
	for _, r := range rows {
		t.Add(r.Name, r.Counts)
	}
}

// MarshalJSON writes the Rows.
func (t *Tally) MarshalJSON() ([]byte, error) { return json.Marshal(t.Rows()) }

// UnmarshalJSON reads what MarshalJSON writes.
func (t *Tally) UnmarshalJSON(b []byte) error {
	var rows []Row
	err := json.Unmarshal(b, &rows)
	t.rows = make(map[Name]Counts, len(rows))
	for _, r := range rows { // not by Add: in this order, it would take other names for the excess
		t.rows[r.Name] = Counts{}.plus(r.Counts)
	}
	return err
}
