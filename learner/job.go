package learner

import (
	"math"
	"slices"
)

// Job grows one tree from its own copy of rows. Build may run on any goroutine, while the learner continues.
// The tree is installed a fixed number of rows after its start. If it is not built by then, it is built at once.
// So the forest never depends on the clock.
type Job struct {
	slot         int
	g            growInput
	b            *grower // uses the slices of g; both can come from an installed job
	tree         local
	drawn, built bool
}

// Build grows the tree. A second call does nothing. When JobsDue is true, Build must have returned before the next
// record. It must not run at the same time as that record.
func (j *Job) Build() {
	if j.built {
		return
	}
	j.built = true
	j.tree.shape, j.tree.leaf = j.b.grow(&j.g)
	for i := range j.tree.leaf {
		if l := &j.tree.leaf[i]; l.N > leafCap {
			l.M2 *= leafCap / l.N
			l.N = leafCap
		}
	}
}

// batch has the trees that are being grown. At any time, draw must give each job the same rows from the current window.
// So whatever changes the input of trees also restarts the batch, and a restored learner has the same batch.
type batch struct {
	jobs      []*Job
	born, due uint64
}

// Jobs returns the trees that are being grown, in the order in which they should be built.
// The slice is valid until the next record. The caller may build them in the background.
func (l *Learner) Jobs() []*Job { return l.ens.drawn(&l.win) }

// JobsDue reports whether the next record installs the trees of Jobs. Their Build must have returned before.
func (l *Learner) JobsDue() bool {
	b := &l.ens.batch
	return len(b.jobs) > 0 && l.win.total+1 >= b.due
}

// regrow starts what is due at this row: all trees during the warm-up, and later one at a time.
func (e *ensemble) regrow(w *window) {
	e.install(w)
	switch {
	case dueInWarmUp(w.total-e.drift.Floor) && (e.ownFrom == 0 || !e.cfg.Without.has(PartWarmUp)):
		e.startJobs(w, 1, func(int) bool { return true })
	case len(e.batch.jobs) == 0 && e.ownFrom > 0:
		e.batch.born, e.batch.due = w.total, w.total+e.regrowRows
		e.batch.jobs = []*Job{{slot: e.oldest(w)}}
	}
}

// startJobs starts the trees of all slots that want returns true for, and drops those in progress.
// They are installed lag rows later.
func (e *ensemble) startJobs(w *window, lag uint64, want func(slot int) bool) {
	e.batch.born, e.batch.due = w.total, w.total+lag
	e.batch.jobs = nil
	for i := range len(e.own) + len(e.resid) {
		if want(i) && (i < len(e.own) || e.residReady(w.total)) {
			e.batch.jobs = append(e.batch.jobs, &Job{slot: i})
		}
	}
	if len(e.batch.jobs) == 0 {
		e.batch = batch{}
	}
}

// restartJobs replaces the jobs, so that they take their rows from the current window. It does not reuse the memory of
// the old ones, since a goroutine may still be building them.
func (e *ensemble) restartJobs() {
	jobs := make([]*Job, len(e.batch.jobs))
	for k, j := range e.batch.jobs {
		jobs[k] = &Job{slot: j.slot}
	}
	e.batch.jobs = jobs
}

// drawn returns the jobs, each with its rows.
func (e *ensemble) drawn(w *window) []*Job {
	for _, j := range e.batch.jobs {
		if !j.drawn {
			e.draw(w, j)
		}
	}
	return e.batch.jobs
}

func dueInWarmUp(rows uint64) bool { return slices.Contains(warmUp, rows) }

// oldest returns the slot whose tree is oldest in relation to how far it looks back. Own slots come first,
// then those of stage two.
func (e *ensemble) oldest(w *window) int {
	worst, most := 0, -1.
	for i := range len(e.own) + len(e.resid) {
		born := uint64(0)
		if i < len(e.own) {
			born = e.own[i].born
		} else if !e.residReady(w.total) {
			break
		} else {
			born = e.resid[i-len(e.own)].born
		}
		if a := float64(w.total-born) / math.Sqrt(float64(e.horizon(i))); a > most {
			worst, most = i, a
		}
	}
	return worst
}

// horizon returns how many rows tree i may look back. Own slots come first, then those of stage two.
func (e *ensemble) horizon(i int) int {
	if i >= len(e.own) {
		i -= len(e.own)
	}
	if e.cfg.Without.has(PartHorizons) {
		return e.cfg.Window
	}
	return max(e.cfg.Window/horizons[horizonOf[i%len(horizonOf)]], 32)
}

// residReady reports whether there were enough residuals at that row to grow a tree.
func (e *ensemble) residReady(total uint64) bool {
	return e.residFrom > 0 && total >= e.residFrom+2*residMinLeaf
}

// draw copies the rows of a job from the window as it was when the batch started, up to Regrow rows ago.
// While there are few rows, residuals of the first quarter are left out: they are errors of a forest that knew almost
// nothing.
func (e *ensemble) draw(w *window, j *Job) {
	if n := len(e.freeJobs); n > 0 {
		j.g, j.b, e.freeJobs = e.freeJobs[n-1].g, e.freeJobs[n-1].b, e.freeJobs[:n-1]
	} else {
		j.b = new(grower)
	}
	i, born := j.slot, e.batch.born
	j.drawn, j.tree.born = true, born
	j.tree.fresh = e.drift.fresh(i) && i < len(e.own)
	size := min(born-min(e.drift.since(i), born), uint64(len(w.rows))-(e.batch.due-born))
	target, leaves, minLeaf := w.target, baseLeaves, baseMinLeaf
	if i >= len(e.own) {
		target, leaves, minLeaf = w.resid, residLeaves, residMinLeaf
		size = min(size, born-e.residFrom, max(born*3/4, 512))
	}
	size = max(size, min(born, uint64(warmUp[0])))
	span := min(int(size), e.horizon(i))
	g := &j.g
	g.width, g.leaves, g.minLeaf = len(e.grid.edges), leaves, minLeaf
	g.draw = rng(mix(mix(e.cfg.Seed+uint64(i)) ^ born))
	n, skip := min(span, bootstrapRows), int(w.total-born)
	g.rows, g.target, g.idx = sized(g.rows, n), sized(g.target, n), sized(g.idx, n)
	for k := range n {
		at := w.back(skip + g.draw.below(span))
		g.rows[k], g.target[k], g.idx[k] = w.rows[at], target[at], int32(k)
	}
}

// sized returns s with n elements, of any value.
func sized[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}

// maxFreeJobs limits the installed jobs whose memory is kept for new ones: 0.4 MB for each.
const maxFreeJobs = 4

// install puts the trees of the batch into their slots when they are due. Before that, their leaves learn the rows
// since the start of the batch.
func (e *ensemble) install(w *window) {
	b := &e.batch
	if len(b.jobs) == 0 || w.total < b.due {
		return
	}
	for _, j := range e.drawn(w) {
		j.Build()
		t, target, to := &j.tree, w.target, e.own
		slot := j.slot
		if slot >= len(e.own) {
			target, to, slot = w.resid, e.resid, slot-len(e.own)
		}
		for k := int(w.total-b.born) - 1; k >= 0 && !e.cfg.Without.has(PartOnlineLeaves); k-- {
			at := w.back(k)
			t.leaf[walk(t.shape, &w.rows[at])].add(target[at], 1)
		}
		t.digest = localDigest(j.slot, t)
		to[slot] = *t
		if len(e.freeJobs) < maxFreeJobs {
			e.freeJobs = append(e.freeJobs, &Job{g: j.g, b: j.b})
		}
	}
	*b = batch{}
	if e.ownFrom == 0 {
		e.ownFrom = w.total
		e.repick(w)
	}
}
