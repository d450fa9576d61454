package sim

import (
	"math"
	"math/rand/v2"
	"slices"
)

// placement plans which servers of a zone serve which model, as an operator would who knows all rates, sizes and
// speeds. It minimizes an estimate of the mean latency by simulated annealing.
type placement struct {
	nodes      []node
	models     []modelDemand // by function
	loadWeight float64       // Router.LoadWeight
	// replicas has the servers of each model, and placed the models of each server.
	replicas, placed [][]int32
	open             []float64 // by server: estimated mean number of open calls
	rates            []float64 // scratch for estimate
}

// modelDemand is what a model's calls ask for. Times are means at speed 1, in seconds.
type modelDemand struct {
	perS, runS, loadS, memMB float64
	fits                     []int32 // the servers with enough memory
}

const (
	// annealSteps is the number of moves tried per model. Five times as many gain less than 1 %.
	annealSteps = 2000
	// annealFrom is the initial temperature, in open calls.
	annealFrom = 0.2
)

// place returns the servers of each function. It uses the rates before any Change.
func place(f *fleet, zone int32) [][]int32 {
	p := &placement{
		nodes: f.nodes, models: demands(f, zone), loadWeight: f.cfg.Router.LoadWeight,
		replicas: make([][]int32, len(f.cfg.Functions)), placed: make([][]int32, len(f.nodes)),
		open: make([]float64, len(f.nodes)),
	}
	rng := rand.New(rand.NewPCG(f.cfg.Seed, uint64(zone)))
	var movable []int32
	for m := range p.models {
		if d := &p.models[m]; d.perS > 0 && len(d.fits) > 0 {
			movable = append(movable, int32(m))
			p.assign(int32(m), []int32{d.fits[rng.IntN(len(d.fits))]})
		} else {
			p.replicas[m] = d.fits // for calls whose rate is not known
		}
	}
	steps := annealSteps * len(movable)
	for step := range steps {
		cooling := 1 - float64(step)/float64(steps)
		p.move(movable[rng.IntN(len(movable))], annealFrom*cooling*cooling, rng)
	}
	return p.replicas
}

// demands returns the demand for each function in a zone.
func demands(f *fleet, zone int32) []modelDemand {
	out := make([]modelDemand, len(f.cfg.Functions))
	rng := rand.New(rand.NewPCG(0, 0))
	for i := range out {
		d, l := &out[i], &f.truths[i]
		for range loadDraws {
			d.runS += l.medianMs(drawRequest(l.routes, 0, rng), 0) / 1000 / loadDraws
		}
		// About every second call misses its conversation's state.
		d.runS = (d.runS + l.state.Load.Seconds()/2) * math.Exp(l.spread*l.spread/2)
		d.loadS = l.startMs / 1000 * math.Exp(l.coldSpread*l.coldSpread/2)
		d.memMB = float64(f.cfg.Functions[i].Spec.MemoryMB)
		for k := range f.nodes {
			if d.memMB <= float64(f.nodes[k].group.Core.MemoryMB) {
				d.fits = append(d.fits, int32(k))
			}
		}
	}
	for i := range f.cfg.Streams {
		if s := &f.cfg.Streams[i]; int32(s.Zone) == zone {
			out[s.Function].perS += s.callsPerS()
		}
	}
	return out
}

// move tries a random change: it adds, removes or moves a replica of m, or swaps it with one of another model. It keeps
// a change for the worse with a probability that falls with the temperature.
func (p *placement) move(m int32, temperature float64, rng *rand.Rand) {
	pick := func(of []int32) int32 { return of[rng.IntN(len(of))] }
	mine := p.replicas[m]
	from, to := pick(mine), pick(p.models[m].fits)
	var next []int32
	other := int32(-1)
	switch kind := rng.IntN(4); {
	case slices.Contains(mine, to) || kind == 0 && len(mine) > 1:
		next = without(mine, from)
	case kind == 1:
		next = append(slices.Clone(mine), to)
	default:
		next = append(without(mine, from), to)
		if kind == 2 && len(p.placed[to]) > 0 {
			other = pick(p.placed[to])
		}
	}
	if len(next) == 0 ||
		other >= 0 && (slices.Contains(p.replicas[other], from) || !slices.Contains(p.models[other].fits, from)) {
		return
	}
	worse := p.assign(m, next)
	var theirs []int32
	if other >= 0 {
		theirs = p.replicas[other]
		worse += p.assign(other, append(without(theirs, to), from))
	}
	if worse <= temperature*rng.ExpFloat64() {
		return
	}
	if p.assign(m, mine); other >= 0 {
		p.assign(other, theirs)
	}
}

func without(list []int32, x int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(y int32) bool { return x == y })
}

// assign gives m these servers, and returns by how much the estimated number of open calls rises.
func (p *placement) assign(m int32, servers []int32) (rise float64) {
	before := p.replicas[m]
	for _, s := range before {
		p.placed[s] = slices.DeleteFunc(p.placed[s], func(o int32) bool { return o == m })
	}
	for _, s := range servers {
		p.placed[s] = append(p.placed[s], m)
	}
	p.replicas[m] = servers
	for i, s := range slices.Concat(before, servers) {
		if i < len(before) || !slices.Contains(before, s) {
			open := p.estimate(s)
			rise, p.open[s] = rise+open-p.open[s], open
		}
	}
	return rise
}

// estimate returns the mean number of open calls on a server. By Little's law, their sum is proportional to the mean
// latency. The GPU and the disk are processor-sharing queues.
func (p *placement) estimate(server int32) float64 {
	n := &p.nodes[server]
	var gpu, squares, contention float64
	p.rates = p.rates[:0]
	for _, m := range p.placed[server] {
		d, share := &p.models[m], p.share(m, server)
		rate := d.perS * share
		busy := rate * d.runS / n.speed[KernelCPU]
		p.rates, gpu, squares = append(p.rates, rate), gpu+busy, squares+busy*busy
		contention += busy * share // calls avoid a busy server if their model has other replicas
	}
	if gpu == 0 {
		return 0
	}
	if n.group.Server.Parallel > 1 { // calls of one model share a turn; counting half of that gain gives the best plans
		contention *= 1 - (1-n.group.Server.BatchCost)*squares/(gpu*gpu)/2
	}
	disk, age := 0.0, p.evictionAge(server)
	for i, m := range p.placed[server] {
		disk += p.loadWeight * p.rates[i] * math.Exp(-p.rates[i]*age) * p.models[m].loadS / n.speed[KernelIO]
	}
	// A load also waits until the models that it evicts are idle.
	return gpu*slowdown(contention) + disk*slowdown(disk+gpu/2)
}

// slowdown is 1/(1-utilization), continued by its tangent near saturation so that overloaded plans can be compared.
func slowdown(utilization float64) float64 {
	const knee = 0.9
	return 1/(1-min(utilization, knee)) + max(utilization-knee, 0)/((1-knee)*(1-knee))
}

// share is the part of m's calls that a server gets. The router prefers a faster server more than in proportion, since
// it takes the fastest of all idle ones.
func (p *placement) share(m, server int32) float64 {
	weight := func(s int32) float64 { return p.nodes[s].speed[KernelCPU] * p.nodes[s].speed[KernelCPU] }
	sum := 0.0
	for _, s := range p.replicas[m] {
		sum += weight(s)
	}
	return weight(server) / sum
}

// evictionAge is how long an idle model stays loaded on a server, by Che's approximation of an LRU cache, for p.rates.
// It is +Inf if all models fit.
func (p *placement) evictionAge(server int32) (age float64) {
	var total, squares float64
	for _, m := range p.placed[server] {
		mb := p.models[m].memMB
		total, squares = total+mb, squares+mb*mb
	}
	memMB := float64(p.nodes[server].group.Core.MemoryMB)
	if total <= memMB {
		return math.Inf(1)
	}
	memMB -= squares / total / 2 // about half a model's memory stays unused
	for range 6 {                // Newton's method
		var used, slope float64
		for i, m := range p.placed[server] {
			absent := math.Exp(-p.rates[i] * age)
			used, slope = used+p.models[m].memMB*(1-absent), slope+p.models[m].memMB*p.rates[i]*absent
		}
		age += (memMB - used) / slope
	}
	return age
}
