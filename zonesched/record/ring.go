package record

import "container/list"

// Ring keeps the last decisions, one for each call, and the order in which calls completed. The record of an open
// stream outlasts its slot, see openStreams.
type Ring struct {
	slots []Decision
	next  uint64
	byID  map[string]uint64

	ends    []uint64 // a ring of record numbers, in the order in which calls completed
	nextEnd uint64

	open openStreams
}

// NewRing makes a ring of n records.
func NewRing(n int) Ring {
	return Ring{
		slots: make([]Decision, n), byID: make(map[string]uint64, n), next: 1, ends: make([]uint64, n), nextEnd: 1,
		open: openStreams{byID: map[string]*list.Element{}, order: list.New()},
	}
}

// New is the record of a call about which nothing is known.
func New(id string) Decision { return Decision{ID: id, Now: -1, Best: -1, DeadlineMs: -1} }

// Add begins the record of a call in place of the oldest one, and returns its number.
func (r *Ring) Add(id string) (*Decision, uint64) {
	seq := r.next
	r.next++
	d := &r.slots[seq%uint64(len(r.slots))]
	if d.ID != "" && r.byID[d.ID]+uint64(len(r.slots)) == seq {
		delete(r.byID, d.ID)
		r.open.keep(d)
	}
	candidates, inputs, excluded := d.Candidates[:0], d.Inputs[:0], d.Excluded[:0]
	*d = New(id)
	d.Candidates, d.Inputs, d.Excluded = candidates, inputs, excluded
	r.byID[id] = seq
	return d, seq
}

// At finds the record with this number; nil if it was overwritten or forgotten.
func (r *Ring) At(seq uint64) *Decision {
	if seq == 0 || seq >= r.next || r.next-seq > uint64(len(r.slots)) {
		return nil
	}
	if d := &r.slots[seq%uint64(len(r.slots))]; !d.forgotten {
		return d
	}
	return nil
}

// Forget removes the records of a tenant.
func (r *Ring) Forget(tenant string) {
	for i := range r.slots {
		if d := &r.slots[i]; d.Tenant() == tenant {
			delete(r.byID, d.ID)
			*d = Decision{forgotten: true}
		}
	}
	for id, e := range r.open.byID { // the order does not matter
		if e.Value.(*Decision).Tenant() == tenant {
			r.open.forget(id)
		}
	}
}

// End notes that the call with this record has completed.
func (r *Ring) End(seq uint64) {
	r.ends[r.nextEnd%uint64(len(r.ends))] = seq
	r.nextEnd++
}

// Len is how many calls have a record.
func (r *Ring) Len() int { return len(r.byID) }

// find returns the record of a call, or nil.
func (r *Ring) find(id string) *Decision {
	if d := r.At(r.byID[id]); d != nil && d.ID == id {
		return d
	}
	return r.open.find(id)
}

// Get returns a copy of the record of a call.
func (r *Ring) Get(id string) (Decision, bool) {
	d := r.find(id)
	if d == nil {
		return Decision{}, false
	}
	return d.clone(), true
}

// Since returns copies of records from number since on (0: the last limit ones), and the number to ask for next. A
// number that is too high comes from an earlier leader, and counts as 0.
func (r *Ring) Since(since uint64, limit int) ([]Decision, uint64) {
	if since > r.next {
		since = 0
	}
	first := uint64(1)
	if r.next > uint64(len(r.slots)) {
		first = r.next - uint64(len(r.slots)) + 1
	}
	if since == 0 && r.next > uint64(limit) {
		first = max(first, r.next-uint64(limit))
	}
	var out []Decision
	seq := max(first, since)
	for ; seq < r.next && len(out) < limit; seq++ {
		if d := r.At(seq); d != nil {
			out = append(out, d.clone())
		}
	}
	return out, seq
}

// Ended returns copies of the records of completed calls, in the order of their ends and without candidates and
// messages, which could reveal a tenant's data: at most limit of them, from the since-th end on (0: none, only the
// position to continue from). next is the position to ask for next. lost is how many ends since then were overwritten.
func (r *Ring) Ended(since uint64, limit int) (out []Decision, next, lost uint64) {
	if since == 0 || since > r.nextEnd {
		return nil, r.nextEnd, 0
	}
	if n := uint64(len(r.ends)); r.nextEnd-since > n {
		lost = r.nextEnd - n - since
		since += lost
	}
	for ; since < r.nextEnd && len(out) < limit; since++ {
		d := r.At(r.ends[since%uint64(len(r.ends))])
		if d == nil {
			lost++
			continue
		}
		cp := *d
		cp.Candidates, cp.Inputs, cp.Message = nil, append([]Input(nil), d.Inputs...), ""
		cp.Excluded = nil
		out = append(out, cp)
	}
	return out, since, lost
}

// Latest visits the records of calls that completed from the since-th end on (0: of all), beginning with the last one
// and at most limit of them. next is the position to ask for next. lost is how many ends since then were not visited.
func (r *Ring) Latest(since uint64, limit int, visit func(*Decision)) (next, lost uint64) {
	if since > r.nextEnd {
		since = 0
	}
	first := max(since, 1)
	if n := uint64(min(limit, len(r.ends))); r.nextEnd-first > n {
		lost = r.nextEnd - n - first
		first += lost
	}
	for end := r.nextEnd; end > first; end-- {
		if d := r.At(r.ends[(end-1)%uint64(len(r.ends))]); d != nil {
			visit(d)
		} else {
			lost++
		}
	}
	if since == 0 {
		lost = 0
	}
	return r.nextEnd, lost
}
