package sim

import (
	"cmp"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/api/wire"
)

// hardware divides the cores and links of a zone's nodes among their work, and schedules the end of that work.
type hardware struct {
	loop      *eventLoop
	nodes     []node
	hostCores float64 // see Zone.HostCores
	// hostShare is the share of its speed that each computation gets if all nodes share a host's cores; otherwise 1.
	hostShare float64
}

// work is one computation or transfer that shares a node's cores or link with others.
type work struct {
	left    float64 // ms of a core at speed 1, or bytes
	what    what
	cpuMs   float64 // of a whole start or execution
	kernel  Kernel
	cores   float64 // that it keeps busy; 0: one
	fn      int32   // index of the function, for executions
	crashes bool
	fails   bool   // with an error
	serial  uint64 // serial number of the run, for executions
	sandbox uint64
	key     string  // of the object or the artifact
	then    what    // for a copy: the finished transfer that waits for it; doExec: none yet
	s3      *s3Call // of an execution that has read from S3, or nil
	done    func()  // of doS3

	resultBytes int64 // of an execution
	asStatus    bool  // it fails with status 500 instead of an error
	batched     bool  // it shares its use of the cores with the other executions in its sandbox

	// Of a download: its size and start, and the order if it has one.
	bytes float64
	began int64
	order *wire.Download
}

type what uint8

const (
	doExec what = iota
	doPrepare
	doStart
	doFetch
	doArtifact
	doCopy // CPU work of a fetch
	doS3   // a function's own download or upload
)

// shared is a resource that several jobs use at the same time. Rates change only when a job starts or ends, so one
// event for the first end is enough. A new gen makes that event stale.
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

// removeFinished removes the finished jobs and appends them to out, in order of their start.
func (s *shared) removeFinished(rates *[kernels]float64, out []work) []work {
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

// reset removes all jobs and invalidates the scheduled event.
func (s *shared) reset(now int64) {
	clear(s.jobs)
	s.jobs, s.last, s.due = s.jobs[:0], now, 0
	s.gen++
}

// compute starts a computation on the node's cores.
func (h *hardware) compute(n *node, w work) {
	h.advanceCPU(n)
	n.cpu.jobs = append(n.cpu.jobs, w)
	h.planCPU(n)
}

// advanceCPU advances computations until now, at the current rates.
func (h *hardware) advanceCPU(n *node) { n.cpu.advance(h.loop.now, &n.rates) }

// planCPU sets the new rates and schedules the event for the first end. All computations share the cores equally. Drift
// is updated only when a computation starts or ends, which is often enough on a busy node. If all nodes share a host, a
// change on one may change the rates of all.
func (h *hardware) planCPU(n *node) {
	if host := h.hostCores; host > 0 {
		n.takes = n.wanted()
		if c := n.group.Cores; c > 0 {
			n.takes = min(n.takes, c)
		}
		all := 0.0
		for i := range h.nodes {
			all += h.nodes[i].takes
		}
		share := 1.0
		if all > host {
			share = host / all
		}
		if share != h.hostShare {
			h.hostShare = share
			for i := range h.nodes {
				if m := &h.nodes[i]; m != n {
					h.advanceCPU(m)
					h.rateCPU(m)
				}
			}
		}
	}
	h.rateCPU(n)
}

// wanted returns the number of cores that the node's computations could use.
func (n *node) wanted() float64 {
	w := 0.0
	for i := range n.cpu.jobs {
		job := &n.cpu.jobs[i]
		isGuest := job.batched && slices.ContainsFunc(n.cpu.jobs[:i], func(o work) bool { return o.sandbox == job.sandbox })
		if !isGuest {
			w += cmp.Or(job.cores, 1)
		}
	}
	return w
}

func (h *hardware) rateCPU(n *node) {
	share := h.hostShare
	if c := n.group.Cores; c > 0 {
		if w := n.wanted(); w > c {
			share *= c / w
		}
	}
	n.pressure.set(h.loop.now, share < 1)
	share *= n.drift(h.loop.now)
	for k := range n.rates {
		n.rates[k] = n.speed[k] * share
	}
	if n.group.Server.Parallel > 0 {
		gpu, disk := n.shareServer()
		n.rates[KernelCPU] *= gpu
		n.rates[KernelIO] *= disk
	}
	h.plan(n, &n.cpu, &n.rates, evCPU)
}

// pressure measures the share of the time in which a node's computations are short of cores.
type pressure struct {
	stalls             bool  // since changed
	changed, from, sum int64 // sum is the stalled time between from and changed
	last               uint8
}

func (p *pressure) set(now int64, stalls bool) {
	if p.stalls {
		p.sum += now - p.changed
	}
	p.stalls, p.changed = stalls, now
}

// percent returns wire.Heartbeat.CPUPressure. Like a real node, it measures at least 100 ms.
func (p *pressure) percent(now int64) uint8 {
	if p.set(now, p.stalls); ms(now-p.from) >= 100 {
		p.last, p.from, p.sum = uint8(100*p.sum/(now-p.from)), now, 0
	}
	return p.last
}

// drift returns the factor of the node's speed at this time.
func (n *node) drift(now int64) float64 {
	if d := n.group.Drift; d > 0 {
		return math.Exp(d * math.Sin(n.phase+2*math.Pi*float64(now)/float64(n.group.DriftPeriod)))
	}
	return 1
}

func (h *hardware) plan(n *node, r *shared, rates *[kernels]float64, k kind) {
	if len(r.jobs) == 0 {
		if r.due != 0 {
			h.loop.stale++
			r.due = 0
			r.gen++
		}
		return
	}
	if due := r.next(rates); due != r.due {
		if r.due != 0 {
			h.loop.stale++
		}
		r.gen++
		r.due = due
		h.loop.at(due, event{kind: k, node: n.index, gen: r.gen})
	}
}

// transfer starts a transfer over the node's link, and its work on the node's cores. Transfers share the link equally.
func (h *hardware) transfer(n *node, w work) {
	if per := n.group.FetchPerMB; per > 0 && w.left > 0 && w.what != doS3 {
		h.compute(n, work{left: w.left / 1e6 * ms(int64(per)), what: doCopy, key: w.key})
	}
	rates := n.linkRates()
	n.link.advance(h.loop.now, &rates)
	n.link.jobs = append(n.link.jobs, w)
	h.planLink(n)
}

func (h *hardware) planLink(n *node) {
	rates := n.linkRates()
	h.plan(n, &n.link, &rates, evLink)
}

// uplink is the kernel of uploads on a duplex link. All other transfers have kernel 0.
const uplink = KernelIO

// linkRates returns the bytes per ms of each transfer. Without a limit, a transfer takes about a microsecond. On a
// serial link, only the oldest transfer proceeds: the others get the rate of another kernel, which is nearly 0.
func (n *node) linkRates() [kernels]float64 {
	r := 1e12
	if m := n.group.Core.LinkMbps; m > 0 {
		r = m * 1e3 / 8
	}
	if n.group.Serial {
		for i := range n.link.jobs {
			n.link.jobs[i].kernel = Kernel(min(i, 1))
		}
		return [kernels]float64{r, 1e-12, 1e-12}
	}
	var jobs, rates [kernels]float64
	for i := range n.link.jobs {
		jobs[n.link.jobs[i].kernel]++
	}
	for k := range rates {
		rates[k] = r / max(jobs[k], 1)
	}
	return rates
}
