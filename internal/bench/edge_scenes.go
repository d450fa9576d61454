package bench

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/examples/functions/standin"
	"github.com/rubato-faas/rubato/internal/base/relay"
)

const (
	// The function runs for hubRunMs at the hub, and edgeRunFactor times as long at a site.
	hubRunMs, edgeRunFactor  = 50, 8
	edgeSlots, edgeCallsPerS = 4, 6
	edgeRTT                  = 40 * time.Millisecond
	// edgeBuffer is how long a link queues, like a mobile one.
	edgeBuffer = 400 * time.Millisecond
	// byHandLag is how long a caller who watches the link takes to react to its change.
	byHandLag = 500 * time.Millisecond
)

// edgeScene is a workload for a site behind a slow link.
type edgeScene struct {
	name, about string
	perS, mbps  float64
	// outage, unless nil, changes the link for the second quarter of the measured time.
	outage func(*relay.Relay)
	app    standin.Config
	draw   func(*rand.Rand) edgeRequest
}

// HasSmallSites reports whether a scene of Edge needs root, and runs only alone and for ManyPhase.
func HasSmallSites(scene string) bool { return scene == ManyScene || scene == LateScene }

func (s *edgeScene) contenders() []string {
	if s.name == LateScene {
		return lateContenders()
	}
	if s.name == ManyScene {
		return manyContenders()
	}
	return edgeContenders()
}

// edgeRequest is one request of a scene.
type edgeRequest struct {
	path                 string
	bytes, responseBytes int
	customer             string
	// heavy: a caller who knows the link runs it at the site, even while the link is well.
	heavy bool
}

func edgeLink(mbps float64) relay.Shape {
	return relay.Shape{RTT: edgeRTT, UpMbps: mbps, DownMbps: mbps, Buffer: edgeBuffer}
}

// framesScene has requests of log-uniform sizes. By hand, those from heavyKB on stay at the site.
func framesScene(minKB, maxKB, heavyKB, mbps float64) edgeScene {
	return edgeScene{
		name: "frames", about: fmt.Sprintf("requests of %v to %v KB, %v Mbit/s", minKB, maxKB, mbps),
		perS: edgeCallsPerS, mbps: mbps,
		draw: func(rng *rand.Rand) edgeRequest {
			kB := minKB * math.Pow(maxKB/minKB, rng.Float64())
			return edgeRequest{path: "/detect", bytes: int(1000 * kB), heavy: kB >= heavyKB}
		},
	}
}

// demoEdgeScene is lighter than the scene frames. Large bodies would take CPU time from the demo's other scenes, and
// the backlog of an overloaded link would delay its end.
func demoEdgeScene() edgeScene { return framesScene(2, 160, 60, 3) }

func edgeScenes() []edgeScene {
	image := func(*rand.Rand) edgeRequest { return edgeRequest{path: "/detect", bytes: 100_000} }
	return []edgeScene{framesScene(10, 800, 200, 10), {
		name: "results", about: "one of two routes responds with 800 KB, 10 Mbit/s", perS: edgeCallsPerS, mbps: 10,
		draw: func(rng *rand.Rand) edgeRequest {
			if rng.IntN(2) == 0 {
				return edgeRequest{path: "/render", bytes: 100, responseBytes: 800_000, heavy: true}
			}
			return edgeRequest{path: "/detect", bytes: 100}
		},
	}, {
		name: "fading", about: "requests of 100 KB, 20 Mbit/s, but 1 Mbit/s for a quarter of the time",
		perS: edgeCallsPerS, mbps: 20, draw: image, outage: func(r *relay.Relay) { r.SetShape(edgeLink(1)) },
	}, {
		name: "keys", about: "8 affinity keys whose state takes 300 ms to load, 10 Mbit/s", perS: edgeCallsPerS, mbps: 10,
		app: standin.Config{Customers: 3, LoadMs: 300},
		draw: func(rng *rand.Rand) edgeRequest {
			return edgeRequest{path: "/detect", bytes: 100, customer: fmt.Sprint("camera-", rng.IntN(8))}
		},
	}, {
		name: "cut", about: "requests of 100 KB, 20 Mbit/s, but no link for a quarter of the time",
		perS: edgeCallsPerS, mbps: 20, draw: image, outage: func(r *relay.Relay) { r.Cut(true) },
	}, manyScene(), lateScene()}
}

// EdgeScenes returns the names of the scenes of Edge.
func EdgeScenes() (names []string) {
	for _, s := range edgeScenes() {
		names = append(names, s.name)
	}
	return names
}

// DescribeEdgeScenes returns an indented line about each of them.
func DescribeEdgeScenes() string {
	var b strings.Builder
	for _, s := range edgeScenes() {
		fmt.Fprintf(&b, "  %-8s %s\n", s.name, s.about)
	}
	return b.String()
}
