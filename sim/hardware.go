package sim

import "math"

// work is one computation or transfer that shares a node's cores or link with others.
type work struct {
	left    float64 // ms of a core at speed 1, or bytes
	what    what
	kernel  Kernel
	cores   float64 // that it keeps busy; 0: one
	fn      int32   // index of the function, for executions
	crashes bool
	serial  uint64 // serial number of the run, for executions
	sandbox uint64
	key     string // of the object or the artifact
	then    what   // for a copy: the finished transfer that waits for it; doExec: none yet
}

type what uint8

const (
	doExec what = iota
	doPrepare
	doStart
	doFetch
	doArtifact
	doCopy // CPU work of a fetch
)

// shared is a resource that several jobs use at the same time. Rates change only when a job starts or ends, so one
// event for the first end is enough. A new gen makes that event void.
type shared struct {
	jobs []work
	last int64 // time for which left is correct
	due  int64 // time of the scheduled event; 0: none
	gen  uint32
}

// advance continues all jobs until now, at the given rates per ms.
func (s *shared) advance(now int64, rates *[kernels]float64) {
	if d := ms(now - s.last); d > 0 {
		for i := range s.jobs {
			s.jobs[i].left -= d * rates[s.jobs[i].kernel]
		}
	}
	s.last = now
}

// next returns when the first job will end at these rates.
func (s *shared) next(rates *[kernels]float64) int64 {
	first := math.Inf(1)
	for i := range s.jobs {
		first = min(first, s.jobs[i].left/rates[s.jobs[i].kernel])
	}
	return s.last + ns(first)
}

// over removes the ended jobs and appends them to out, in order of their start.
func (s *shared) over(rates *[kernels]float64, out []work) []work {
	kept := s.jobs[:0]
	for i := range s.jobs {
		if s.jobs[i].left <= 1e-6*rates[s.jobs[i].kernel] { // a nanosecond
			out = append(out, s.jobs[i])
		} else {
			kept = append(kept, s.jobs[i])
		}
	}
	clear(s.jobs[len(kept):])
	s.jobs = kept
	return out
}

// reset removes all jobs and makes the scheduled event void.
func (s *shared) reset(now int64) {
	clear(s.jobs)
	s.jobs, s.last, s.due = s.jobs[:0], now, 0
	s.gen++
}
