package meter

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// SaveInterval is the least time between two writes of a zone's ledger. A large one waits a second for each
	// rowsPerSecond rows, up to maxSaveInterval. Nodes keep their batches meanwhile, so this delays only reports.
	SaveInterval    = 5 * time.Second
	maxSaveInterval = time.Minute
	rowsPerSecond   = 4096
	// idleInterval is how often a ledger without changes is written, to show that its zone is up.
	idleInterval = 5 * time.Minute
	// reportLag is the time in which a connected node delivers its counts.
	reportLag = 3 * ReportInterval
	// maxSources limits the starts of nodes in a zone and month. The reports of further ones are rejected.
	maxSources = 1 << 18
	// SampleInterval is how often the stored bytes of a site are measured.
	SampleInterval = 15 * time.Minute
)

// Ledger is the usage of one month: the executions in a zone, or without Zone the stored bytes at a site. Times are
// Unix times.
type Ledger struct {
	// ID is random. Of the copies with one ID, only the highest Version counts. Ledgers with different IDs add up: a zone
	// that has lost its store begins a new one.
	ID      string `json:"id"`
	Version uint64 `json:"version"`
	// Epoch is that of the leader that has written it.
	Epoch   api.Epoch `json:"epoch"`
	Month   Month     `json:"month"`
	Zone    string    `json:"zone,omitempty"`
	Site    string    `json:"site"`
	SinceMs int64     `json:"since_ms"`
	UntilMs int64     `json:"until_ms"`
	// Unmetered is only in stored ledgers. It counts executions on nodes that reported no usage.
	Unmetered int64 `json:"unmetered,omitempty"`
	Samples   int64 `json:"samples,omitempty"`
	// Batches has the number of the last batch of each Report.Source.
	Batches map[string]uint64 `json:"batches,omitempty"`
	Tally   Tally             `json:"rows"`
}

// NewLedger returns an empty ledger.
func NewLedger(now time.Time, id string, month Month, zone, site string) *Ledger {
	since := month.limitMs(now)
	return &Ledger{ID: id, Month: month, Zone: zone, Site: site, SinceMs: since, UntilMs: since}
}

// Newest returns the highest version of each ledger, in a fixed order.
func Newest(copies []*Ledger) []*Ledger {
	identity := func(a, b *Ledger) int {
		return cmp.Or(cmp.Compare(a.Month, b.Month), cmp.Compare(a.Zone, b.Zone), cmp.Compare(a.Site, b.Site),
			cmp.Compare(a.ID, b.ID))
	}
	sorted := slices.SortedFunc(slices.Values(copies), func(a, b *Ledger) int {
		return cmp.Or(identity(a, b), cmp.Compare(b.Version, a.Version))
	})
	return slices.CompactFunc(sorted, func(a, b *Ledger) bool { return identity(a, b) == 0 })
}

// Sampled reports whether a site's ledger has a sample of the SampleInterval that now is in.
func (l *Ledger) Sampled(now time.Time) bool {
	return l.Samples > 0 && l.UntilMs > now.Truncate(SampleInterval).UnixMilli()
}

// Sample adds the bytes of each tenant to a site's ledger, unless it is Sampled. They stand for their whole interval.
func (l *Ledger) Sample(now time.Time, bytes map[string]int64) {
	if l.Sampled(now) {
		return
	}
	for _, tenant := range slices.Sorted(maps.Keys(bytes)) {
		l.Tally.Add(Name{Tenant: tenant}, Counts{Bytes: bytes[tenant], PeakBytes: bytes[tenant]})
	}
	l.Samples++
	l.Version++
	l.UntilMs = now.Truncate(SampleInterval).Add(SampleInterval).UnixMilli()
}

// Book is a zone's ledger in the memory of its leader. It knows what is stored, and when to store more.
type Book struct {
	ledger    *Ledger
	stored    map[string]uint64 // Ledger.Batches in the store
	dirty     bool
	warm      bool // it has counts of AddWarm that are not stored
	changedMs int64
	savedAt   time.Time
}

// Open continues a stored ledger.
func Open(now time.Time, l *Ledger) *Book {
	if l.Batches == nil {
		l.Batches = map[string]uint64{}
	}
	return &Book{ledger: l, stored: maps.Clone(l.Batches), changedMs: now.UnixMilli(), savedAt: now}
}

// Receive adds the batch of a report, if it is the next one of its source.
func (b *Book) Receive(now time.Time, r *Report) error {
	l := b.ledger
	had, known := l.Batches[r.Source]
	if !known && len(l.Batches) >= maxSources {
		return fmt.Errorf("%w: nodes of zone %s have started %d times in %s", api.ErrOverloaded, l.Zone, maxSources, l.Month)
	}
	last := max(had, r.Last.Stored) // the node no longer has these
	if r.Last.Ledger != l.ID {      // a copy of the other ledger may have these
		last = max(last, r.Last.Received)
	}
	if r.Batch == last+1 {
		l.Tally.addRows(r.Rows)
		last++
	}
	if last != had {
		l.Batches[r.Source], b.dirty, b.changedMs = last, true, now.UnixMilli()
	}
	return nil
}

// Receipt returns the receipt for a source.
func (b *Book) Receipt(source string) Receipt {
	return Receipt{b.ledger.ID, b.ledger.Batches[source], b.stored[source]}
}

// AddWarm counts the memory of warm sandboxes for a time. These alone cause a write only every maxSaveInterval.
func (b *Book) AddWarm(name Name, memoryMB int, held time.Duration) {
	b.ledger.Tally.Add(name, Counts{WarmMBMs: Ran(held, memoryMB).MBMs})
	b.warm = true
}

// Dirty reports whether the ledger has counts that are not stored.
func (b *Book) Dirty() bool { return b.dirty }

// Due reports whether it is time to Save.
func (b *Book) Due(now time.Time) bool {
	l, age := b.ledger, now.Sub(b.savedAt).Abs() // an edge site may correct its time
	size := time.Duration(l.Tally.Len()+len(l.Batches)) * time.Second / rowsPerSecond
	if age < min(max(size, SaveInterval), maxSaveInterval) {
		return false
	}
	end := l.Month.End()
	return b.dirty || b.warm && age >= maxSaveInterval || l.UntilMs < end.UnixMilli() &&
		(l.UntilMs < b.changedMs || age >= idleInterval || now.Sub(end) >= reportLag)
}

// Save passes the next version of the ledger to write, which must not keep it.
func (b *Book) Save(now time.Time, write func(*Ledger) error) error {
	l := b.ledger
	l.Version++
	if b.Due(now) { // not sooner: after a failover, nodes need time to resend their batches
		l.UntilMs = max(l.UntilMs, l.Month.limitMs(now.Add(-reportLag)))
	}
	b.savedAt, b.dirty, b.warm = now, true, false
	if err := write(l); err != nil {
		return err
	}
	b.stored, b.dirty = maps.Clone(l.Batches), false
	return nil
}
