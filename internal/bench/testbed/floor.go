package testbed

import (
	"cmp"
	"math"
	"net/http"
	"slices"

	"github.com/rubato-faas/rubato/internal/base/stats"
)

// floorMs estimates the mean latency below which no policy can get with these jobs. No call waits or starts cold. Each
// takes as long as the fastest call of its function with at least as much data. If all caches together would lack its
// object, it takes at least the download over the fastest link.
func floorMs(t *Trial, outcomes []outcome) float64 {
	fastest, cache := fastestCalls(outcomes), pooledCache{freeBytes: int64(len(t.Quotas)*t.CacheMiB) << 20}
	var floors []float64
	for _, o := range outcomes {
		sum := 0.
		for i, c := range o.Calls {
			downloadMs := 0.
			if i == 0 && c.Size > 0 && !cache.read(c.stored) { // later steps read what their node may have written
				downloadMs = 8e-3 * float64(c.Size) / slices.Max(t.LinksMbps)
			}
			sum += max(fastest[workOf(&o, &c)], downloadMs)
		}
		if o.Measured && o.Error == "" {
			floors = append(floors, sum)
		}
	}
	return stats.Mean(floors)
}

// work is what the time of a call depends on. size is in bytes, or in rows for a model.
type work struct {
	function string
	size     int64
}

func workOf(o *outcome, c *call) work { return work{c.Function, c.Size + int64(o.Rows)} }

func fastestCalls(outcomes []outcome) map[work]float64 {
	fastest := map[work]float64{}
	for _, o := range outcomes {
		for _, c := range o.Calls {
			if w := workOf(&o, &c); c.Status == http.StatusOK {
				fastest[w] = min(c.Ms, cmp.Or(fastest[w], math.Inf(1)))
			}
		}
	}
	for small := range fastest { // a minimum does not depend on the order
		for large, largeMs := range fastest {
			if large.function == small.function && large.size > small.size {
				fastest[small] = min(fastest[small], largeMs)
			}
		}
	}
	return fastest
}

// pooledCache is one LRU cache with the capacity of all nodes.
type pooledCache struct {
	objects   []stored // least recently read first
	freeBytes int64
}

func (p *pooledCache) read(o stored) (hit bool) {
	i := slices.Index(p.objects, o)
	if i >= 0 {
		p.objects = slices.Delete(p.objects, i, i+1)
	} else {
		p.freeBytes -= o.Size
	}
	for p.objects = append(p.objects, o); p.freeBytes < 0; p.objects = p.objects[1:] {
		p.freeBytes += p.objects[0].Size
	}
	return i >= 0
}

// sceneFloorMs is the mean over the seeds of the lowest floor that any policy's run has shown.
func sceneFloorMs(rows []Row) float64 {
	var bySeed []float64
	for _, row := range rows {
		for seed, run := range row.Runs {
			if seed == len(bySeed) {
				bySeed = append(bySeed, run.FloorMs)
			}
			bySeed[seed] = min(bySeed[seed], run.FloorMs)
		}
	}
	return stats.Mean(bySeed)
}
