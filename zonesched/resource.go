package zonesched

import (
	"cmp"
	"slices"
	"time"
)

// resource predicts how jobs share a node's link or cores: equally, and each with at most one unit (processor
// sharing). Work is in ms of one whole unit. All jobs get the same work in any interval, so one number, their progress
// since the last change, describes a point in time.
type resource struct {
	jobs  []job // by ascending work
	units float64
	at    time.Time // of the last change
}

type job struct {
	of     *running
	workMs float64 // left at resource.at
}

// stretch is how long a ms of work takes for each of so many jobs.
func (rs *resource) stretch(jobs int) float64 { return max(float64(jobs)/rs.units, 1) }

// progress returns the progress afterMs from now.
func (rs *resource) progress(now time.Time, afterMs float64) (p float64) {
	if len(rs.jobs) == 0 {
		return 0
	}
	leftMs := max(ms(now.Sub(rs.at)), 0) + afterMs
	for i, j := range rs.jobs {
		stretch := rs.stretch(len(rs.jobs) - i)
		if leftMs < (j.workMs-p)*stretch {
			return p + leftMs/stretch
		}
		leftMs, p = leftMs-(j.workMs-p)*stretch, j.workMs
	}
	return p
}

// timeMs returns how long the progress from one value to another takes, beside extra further jobs.
func (rs *resource) timeMs(from, to float64, extra int) (sum float64) {
	for i, j := range rs.jobs {
		if end := min(j.workMs, to); end > from {
			sum, from = sum+(end-from)*rs.stretch(len(rs.jobs)-i+extra), end
		}
	}
	return sum + max(to-from, 0)*rs.stretch(extra)
}

// delays yields by how much a new job that begins at the progress from delays each of the others.
func (rs *resource) delays(from, workMs float64, yield func(r *running, delayMs float64)) {
	at, sum := from, 0.0
	for i, j := range rs.jobs {
		if j.workMs > from {
			end, sharers := min(j.workMs, from+workMs), len(rs.jobs)-i
			sum, at = sum+(end-at)*(rs.stretch(sharers+1)-rs.stretch(sharers)), end
			yield(j.of, sum)
		}
	}
}

// cost returns how much longer than workMs a job takes that begins afterMs from now, and its total delay of the others.
func (rs *resource) cost(now time.Time, afterMs, workMs float64) (stallMs, othersMs float64) {
	if workMs <= 0 {
		return 0, 0
	}
	from := rs.progress(now, afterMs)
	rs.delays(from, workMs, func(_ *running, delayMs float64) { othersMs += delayMs })
	return rs.timeMs(from, from+workMs, 1) - workMs, othersMs
}

func (rs *resource) advance(now time.Time) {
	p := rs.progress(now, 0)
	for i := range rs.jobs {
		rs.jobs[i].workMs = max(rs.jobs[i].workMs-p, 0)
	}
	rs.at = now
}

// add begins a job, and postpones the predicted completions of the others. It stays until remove, even without work.
func (rs *resource) add(now time.Time, r *running, workMs float64) {
	rs.advance(now)
	rs.delays(0, workMs, (*running).postpone)
	at, _ := slices.BinarySearchFunc(rs.jobs, workMs, func(j job, w float64) int { return cmp.Compare(j.workMs, w) })
	rs.jobs = slices.Insert(rs.jobs, at, job{r, workMs})
}

func (rs *resource) remove(now time.Time, r *running) {
	if i := slices.IndexFunc(rs.jobs, func(j job) bool { return j.of == r }); i >= 0 {
		rs.advance(now)
		rs.jobs = slices.Delete(rs.jobs, i, i+1)
	}
}
