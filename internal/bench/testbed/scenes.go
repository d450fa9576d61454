package testbed

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// scene is a workload, with the parameters in which it differs from the others.
type scene struct {
	name, about string
	draw        func(*planner) job
	rate        float64   // jobs per second
	links       []float64 // Mbit/s, repeated if there are more nodes
	memoryMB    int
	cacheMiB    int
	duration    time.Duration
	cold        bool // it has no warm-up
	burst       int  // if not 0, only that many simultaneous jobs are measured
	admitsAll   bool // admission control is off
	// nodes, if not 0, repeats the quotas for that many nodes. storeMbps limits the link of the object store.
	nodes     int
	storeMbps float64
	peers     bool
	// fault, if set, begins or ends a fault of the first node: see worker.injectFault. All nodes have the mean quota.
	fault func(w *worker, ctx context.Context, on bool) error
}

var scenes = []scene{
	{name: "query", about: "SQL on shards in S3", draw: (*planner).query, rate: 18},
	{name: "input", about: "SQL on shards that are inputs", draw: (*planner).input, rate: 25},
	{
		name: "query-small", about: "SQL on small shards in S3", rate: 36, cacheMiB: 16,
		draw: func(p *planner) job { return p.onSmallShard(queryFunction) },
	},
	{
		name: "input-small", about: "SQL on small shards that are inputs", rate: 50, cacheMiB: 16,
		draw: func(p *planner) job { return p.onSmallShard(inputFunction) },
	},
	{
		name: "slow-node", about: "logins while a node turns slow", draw: (*planner).login, rate: 10,
		fault: (*worker).throttle, duration: faultSceneDuration,
	},
	{
		name: "failing-node", about: "queries while a node cannot reach S3", rate: 18, cacheMiB: 16,
		draw:  func(p *planner) job { return p.onSmallShard(queryFunction) },
		fault: (*worker).blockS3, duration: faultSceneDuration,
	},
	{
		name: "thumb", about: "thumbnails of new photos", draw: (*planner).thumb, rate: 8,
		links: []float64{15, 100, 30, 50},
	},
	{name: "pipeline", about: "three stages that pass data through S3", draw: (*planner).pipeline, rate: 3},
	{
		name: "infer", about: "eight models with heavy imports", rate: 10, memoryMB: 320,
		draw: func(p *planner) job { return p.infer(models) },
	},
	{name: "mix", about: "queries, thumbnails, pipelines and models", draw: (*planner).mix, rate: 7},
	{
		name: "burst", about: "500 queries at once, all admitted", draw: (*planner).query, rate: 10, burst: 500,
		admitsAll: true,
	},
	{name: "burst-default", about: "500 queries at once", draw: (*planner).query, rate: 10, burst: 500},
	{
		name: "deploy", about: "queries right after a deployment", draw: (*planner).query, rate: 10, cold: true,
		duration: 20 * time.Second,
	},
	{
		name: "code", about: "32 first calls of a large function", draw: (*planner).large, rate: 1, cold: true,
		burst: 32, nodes: 8, links: []float64{48}, storeMbps: 48,
	},
	{
		name: "code-peers", about: "the same with peers", draw: (*planner).large, rate: 1, cold: true,
		burst: 32, nodes: 8, links: []float64{48}, storeMbps: 48, peers: true,
	},
}

// Scenes returns the names of all scenes.
func Scenes() (names []string) {
	for _, s := range scenes {
		names = append(names, s.name)
	}
	return names
}

// sceneNamed needs one of the names of Scenes.
func sceneNamed(name string) *scene { return &scenes[slices.Index(Scenes(), name)] }

// The numbers of data files.
const shards, photos, series, models = 80, 16, 16, 8

// function is what is deployed for one step of a job.
type function struct {
	Name       string `json:"name"`
	Module     string `json:"module"` // in the directory python
	DeadlineMs int    `json:"deadline_ms"`
	S3         bool   `json:"s3,omitempty"`
	Model      string `json:"model,omitempty"`      // a data file that is part of its package
	PaddingMB  int    `json:"padding_mb,omitempty"` // random bytes in its package
}

func s3Function(name string, deadlineMs int) function {
	return function{Name: name, Module: name, DeadlineMs: deadlineMs, S3: true}
}

// job is what a user waits for: one call, or the consecutive calls of a pipeline.
type job struct {
	AtMs     float64    `json:"at_ms"`
	Measured bool       `json:"measured"`
	Steps    []function `json:"steps"`
	// Key names the object that the first step reads, and File the data file with its content.
	Key  string `json:"key,omitempty"`
	File string `json:"file,omitempty"`
	Rows int    `json:"rows,omitempty"` // of a model's batch
}

// burstGapMs lets the calls of the warm-up complete before a burst.
const burstGapMs = 2000

// measuredFromMs returns when the measurement begins.
func (t *Trial) measuredFromMs() float64 {
	if t.Burst > 0 {
		return t.WarmupMs + burstGapMs
	}
	return t.WarmupMs
}

// plan returns the jobs in the order of their arrival, which is a Poisson process. They do not depend on the policy.
func (t *Trial) plan() (jobs []job) {
	const initialShare = 0.15 // of the rate, which is full after half of the warm-up
	p, draw := newPlanner(t.Seed), sceneNamed(t.Scene).draw
	add := func(atMs float64) {
		j := draw(p)
		j.AtMs, j.Measured = atMs, atMs >= t.WarmupMs
		jobs = append(jobs, j)
	}
	gapMs := func() float64 { return 1000 * p.rng.ExpFloat64() / t.Rate }
	for at, rampMs := gapMs(), t.WarmupMs/2; at < t.WarmupMs+t.DurationMs; at += gapMs() {
		if at >= rampMs || p.rng.Float64() < initialShare+(1-initialShare)*at/rampMs {
			add(at)
		}
	}
	for range t.Burst {
		add(t.measuredFromMs())
	}
	return jobs
}

// planner draws jobs.
type planner struct {
	rng     *rand.Rand
	shardOf [shards]int // by popularity
	uploads int
}

func newPlanner(seed uint64) *planner {
	p := &planner{rng: rand.New(rand.NewPCG(seed, 0))}
	// Steps of the golden ratio spread the popular shards evenly over the sizes. After a shuffle, the load would depend
	// far more on the seed.
	first := p.rng.Float64()
	position := func(rank int) float64 { return math.Mod(first+float64(rank)*math.Phi, 1) }
	ranks := p.rng.Perm(shards)
	slices.SortFunc(ranks, func(a, b int) int { return cmp.Compare(position(a), position(b)) })
	for shard, rank := range ranks {
		p.shardOf[rank] = shard
	}
	return p
}

// zipf draws a rank below n. rand.Zipf supports only exponents above 1.
func (p *planner) zipf(n int) int {
	const exponent = 0.9
	for {
		if rank := p.rng.IntN(n); p.rng.Float64() < math.Pow(float64(rank+1), -exponent) {
			return rank
		}
	}
}

func (p *planner) onShard(f function) job {
	file := fmt.Sprint("shard-", p.shardOf[p.zipf(shards)])
	return job{Steps: []function{f}, Key: "shards/" + file, File: file}
}

// onUpload returns a job whose key no other job has.
func (p *planner) onUpload(kind string, files int, steps ...function) job {
	p.uploads++
	return job{Steps: steps, Key: fmt.Sprint(kind, "/", p.uploads), File: fmt.Sprint(kind, "-", p.rng.IntN(files))}
}

// onSmallShard has as many keys as onShard, but only the files of 0.3 to 2.5 MB.
func (p *planner) onSmallShard(f function) job {
	const firstFile, files = 19, 37
	shard := p.shardOf[p.zipf(shards)]
	file := fmt.Sprint("shard-", firstFile+shard*files/shards)
	return job{Steps: []function{f}, Key: fmt.Sprint("shards/small-", shard), File: file}
}

var (
	queryFunction = s3Function("query", 2000)
	inputFunction = function{Name: "input", Module: "shard", DeadlineMs: 2000}
)

func (p *planner) query() job { return p.onShard(queryFunction) }

func (p *planner) input() job { return p.onShard(inputFunction) }

func (*planner) login() job {
	return job{Steps: []function{{Name: "login", Module: "login", DeadlineMs: 1000}}}
}

func (p *planner) thumb() job { return p.onUpload("photo", photos, s3Function("thumb", 2000)) }

func (p *planner) pipeline() job {
	return p.onUpload("series", series,
		s3Function("unpack", 2000), s3Function("clean", 2000), s3Function("summarize", 1000))
}

func (p *planner) infer(among int) job {
	i := p.zipf(among)
	f := function{Name: fmt.Sprint("infer", i), Module: "infer", DeadlineMs: 1000, Model: fmt.Sprint("model-", i)}
	return job{Steps: []function{f}, Rows: int(4 * math.Pow(100, p.rng.Float64()))}
}

func (*planner) large() job {
	return job{Steps: []function{{Name: "large", Module: "wait", DeadlineMs: 12_000, PaddingMB: 30}}}
}

func (p *planner) mix() job {
	switch n := p.rng.IntN(11); {
	case n < 5:
		return p.query()
	case n < 7:
		return p.thumb()
	case n < 8:
		return p.pipeline()
	}
	return p.infer(3)
}
