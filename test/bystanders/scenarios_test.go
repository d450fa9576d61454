//go:build bystanders

package bystanders

import (
	"bytes"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// patient is the timeout of a caller who does not give up.
const patient = polltest.Timeout

// heldUp judges short calls that arrive during a long task. If they wait for its end, three quarters of them count.
func (c *cluster) heldUp(short func() call, task func()) finding {
	stop := c.arrivals(time.Second/2, short)
	began := time.Now()
	task()
	limit := time.Since(began) / 4
	calls := stop()
	late := count(calls, func(one call) bool { return one.failed() || one.took > limit })
	return finding{late, len(calls), 20, "short calls failed, or took a quarter as long as the task beside them"}
}

// Two jobs have more threads with nested calls than the node has memory for sandboxes.
func nestedBatch(c *cluster) []finding {
	c.up(1, 4, 1024)
	c.deploy("api", "handler")
	c.deploy("backend", "handler")
	c.deploy("crawler", "crawl", "--calls=backend", "--run-timeout=170s")
	visitor := func() call { return c.invoke("api", work(20)) }
	c.warm(15, visitor)
	jobs := c.queue("crawler", 2, func() event { return work(500) })
	return []finding{c.heldUp(visitor, func() { c.results(jobs) })}
}

// The backend can serve five reports per second, and gets twelve.
func busyBackend(c *cluster) []finding {
	c.up(1, 4, 768)
	c.deploy("backend", "handler")
	c.deploy("shop", "web", "--web", "--calls=backend", "--concurrency=200")
	page := func() call { return c.visit("shop/", work(10), patient) }
	report := func() call { return c.visit("shop/report", work(1000), patient) }
	c.warm(30, page)
	c.require(spaced(12, time.Second/3, report)...)
	var overloaded atomic.Bool
	stop := c.arrivals(time.Second/12, func() call {
		one := report()
		if one.failed() {
			overloaded.Store(true)
		}
		return one
	})
	polltest.Until(c.t, "the backend is overloaded", overloaded.Load)
	pages := spaced(60, time.Second/5, page)
	stop()
	return []finding{{count(pages, call.failed), len(pages), 10, "pages without a nested call failed"}}
}

// Three long requests leave 47 places of the server free.
func longRequests(c *cluster) []finding {
	c.upWithGPU()
	c.deploy("model", "web", "--web", "--accelerator=gpu", "--batching", "--memory=1024")
	c.deploy("neighbor", "handler")
	short := func() call { return c.visit("model/", work(200), patient) }
	long := func() call { return c.visit("model/", work(15_000), patient) }
	c.require(c.invoke("neighbor", work(1)), short())
	c.require(spaced(30, time.Second/6, short)...)
	return []finding{c.heldUp(short, func() { c.require(spaced(3, 0, long)...) })}
}

// The first burst starts sandboxes, so their first calls are slow although the function loads nothing.
func slowBurst(c *cluster) []finding {
	c.up(2, 16, 4096)
	c.deploy("api", "handler", "--memory=64")
	get := func() call { return c.invoke("api", work(20).onRoute("get")) }
	export := func() call { return c.invoke("api", work(12_000).onRoute("export")) }
	c.warm(30, get)
	c.require(spaced(5, 0, export)...)
	c.warm(30, get)
	var exports []call
	gets := c.heldUp(get, func() { exports = spaced(10, 0, export) })
	c.require(exports...)
	sandboxes := map[string]bool{}
	for _, one := range exports {
		sandboxes[one.Sandbox] = true
	}
	// Whether an assumed load makes calls wait long depends on timing, but their explanations always show it.
	charged := count(exports, func(one call) bool {
		return bytes.Contains(c.run("explain", one.id), []byte("more for a first call"))
	})
	return []finding{
		gets,
		{len(exports) - len(sandboxes), len(exports), 10, "exports waited for another one"},
		{charged, len(exports), 0, "exports were placed as if a first call had to load"},
	}
}

var wantedNodes = regexp.MustCompile(`(?m)^rubato_zone_wanted_nodes\S* (\S+)$`)

// One job in eight takes 60 times as long as the others. The gauge is sampled while most of the backlog remains.
func variedJobs(c *cluster) []finding {
	const nodes = 2
	c.up(nodes, 4, 2048)
	c.deploy("convert", "handler", "--memory=512")
	c.deploy("neighbor", "handler")
	c.require(c.invoke("neighbor", work(1)))
	c.warm(15, func() call { return c.invoke("convert", work(100)) })
	draw := rand.New(rand.NewPCG(1, 1))
	jobs := c.queue("convert", 700, func() event {
		if draw.IntN(8) == 0 {
			return work(6000)
		}
		return work(100)
	})
	c.results(jobs[:100])
	polltest.Until(c.t, "the zone has the gauge", func() bool { return wantedNodes.Match(c.get("/metrics")) })
	samples := spaced(12, time.Second, func() call { return call{body: c.get("/metrics")} })
	low := count(samples, func(sample call) bool {
		match := wantedNodes.FindSubmatch(sample.body)
		if match == nil {
			return true
		}
		wanted, err := strconv.ParseFloat(string(match[1]), 64)
		must(c.t, err)
		return wanted < 1.25*nodes
	})
	return []finding{{low, len(samples), 34, "samples of wanted_nodes asked for no growth"}}
}

// deployScore deploys a function with state for each customer, and lets the zone learn what a load costs.
func (c *cluster) deployScore(sandboxes int) {
	c.deploy("score", "handler", "--affinity-from=json:customer")
	var customers atomic.Int32
	session := func() (last call) {
		id := 100 + int(customers.Add(1))
		for range 4 {
			last = c.invoke("score", work(500).forCustomer(id))
		}
		return last
	}
	for range 3 {
		c.require(spaced(sandboxes, 0, session)...)
	}
}

func (c *cluster) queueScores(n, customers int) (ids []string) {
	draw := rand.New(rand.NewPCG(1, 1))
	return c.queue("score", n, func() event { return work(500).forCustomer(draw.IntN(customers)) })
}

// There are three times as many customers as sandboxes, so most jobs load if they run in order of arrival.
func keyedBacklog(c *cluster) []finding {
	c.up(2, 4, 512)
	c.deployScore(8)
	jobs := c.results(c.queueScores(200, 24))
	loads := count(jobs, func(job result) bool { return job.Loaded })
	return []finding{{loads, len(jobs), 50, "jobs loaded their customer's state"}}
}

// The zone must see much of a backlog to match its keys. Synchronous calls must not queue behind that part.
func liveCallers(c *cluster) []finding {
	const sandboxes = 4
	c.up(1, 4, sandboxes*128)
	c.deploy("api", "handler")
	other := func() call { return c.invoke("api", work(20)) }
	// Calls of one customer would rightly wait for each other's sandbox.
	same := func() call { return c.invoke("score", work(500).forCustomer(rand.Int())) }
	c.warm(15, other)
	c.deployScore(sandboxes)
	ids := c.queueScores(90, 12)
	stopOther := c.arrivals(time.Second, other)
	stopSame := c.arrivals(2*time.Second, same)
	c.results(ids[:len(ids)/2])
	sameCalls := stopSame()
	otherCalls := stopOther()
	jobs := c.results(ids)
	queued := func(live call) bool {
		ahead := count(jobs, func(job result) bool {
			return job.StartedNs > live.sent.UnixNano() && job.StartedNs < live.StartedNs
		})
		return ahead > 4*sandboxes
	}
	return []finding{
		{count(otherCalls, call.failed), len(otherCalls), 0, "calls of another function failed"},
		{count(sameCalls, call.failed), len(sameCalls), 0, "calls of the same function failed"},
		{count(otherCalls, queued), len(otherCalls), 20, "calls of another function waited for four rounds of jobs"},
		{count(sameCalls, queued), len(sameCalls), 20, "calls of the same function waited for four rounds of jobs"},
	}
}

// The only client hangs up each poll before the run timeout, and polls again.
func longPolls(c *cluster) []finding {
	c.up(1, 4, 1024)
	c.deploy("room", "web", "--web", "--single-server", "--run-timeout=6s")
	before := c.visit("room/", work(0), patient)
	for range 9 {
		c.visit("room/poll", work(20_000), 2*time.Second)
	}
	unnamed := finding{of: 1, what: "silent servers were missing in doctor"}
	diagnosis, _ := c.command("doctor").Output() // it may find problems of the host too
	if !bytes.Contains(diagnosis, []byte("default/room")) {
		unnamed.bad++
	}
	after := c.visit("room/", work(0), patient)
	c.require(before, after)
	replaced := finding{of: 1, what: "servers lost their state"}
	if after.Sandbox != before.Sandbox {
		replaced.bad++
	}
	return []finding{replaced, unnamed}
}
