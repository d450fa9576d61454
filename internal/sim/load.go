package sim

import (
	"cmp"
	"math"
	"math/rand/v2"

	"github.com/rubato-faas/rubato/api"
)

// loadDraws is the number of draws for the mean input size of a stream.
const loadDraws = 4096

// Load returns the work of all streams after their ramps, as a share of the slots' capacity. Work is the mean time of
// calls that find a warm sandbox and cached inputs. Above 1 no policy can keep up. Cold starts, fetches and loads of
// state are extra work. Of a closed stream, it is the work that the highest number of callers would give if no call had
// to wait. Recorded calls are not counted.
func (c *Config) Load() float64 {
	slots, work := 0., 0.
	for z := range c.Zones {
		for g := range c.Zones[z].Nodes {
			n := &c.Zones[z].Nodes[g]
			slots += float64(n.Count * n.Core.Slots)
		}
	}
	sets := make([]objects, len(c.Objects))
	for i := range c.Objects {
		sets[i] = makeObjects(&c.Objects[i], 0)
	}
	for i := range c.Streams {
		s := &c.Streams[i]
		l := truthOf(&c.Functions[s.Function])
		// Use the same random numbers for all worlds: the load of a scenario must not depend on the seed of a run.
		rng := rand.New(rand.NewPCG(uint64(i), 0x9e3779b97f4a7c15))
		var set objects
		if s.Inputs > 0 {
			set = sets[s.Objects]
		}
		sum := 0.
		var inputs []api.Object
		draws := loadDraws
		if s.Inputs == 0 && s.PayloadBytes == 0 && len(l.routes) == 0 && len(c.Streams) > loadDraws {
			draws = 1 // all would be equal
		}
		for range draws {
			bytes := int64(0)
			inputs = set.drawSome(inputs[:0], s.Inputs, rng)
			for i := range inputs {
				bytes += inputs[i].Bytes
			}
			if s.PayloadBytes > 0 {
				bytes += s.drawPayload(rng)
			}
			sum += l.medianMs(drawRequest(l.routes, s.Route, rng), bytes)
		}
		mean := sum / float64(draws) * math.Exp(l.spread*l.spread/2)
		slowness, perS := c.Zones[s.Zone].slowness(l.kernel), s.callsPerS()
		if len(s.Callers) > 0 {
			perS = s.maxPerS(mean*slowness, c)
		}
		work += perS * mean * slowness / 1000
	}
	return work / math.Max(slots, 1)
}

// slowness returns the mean time for a unit of work, over all slots.
func (z *Zone) slowness(k Kernel) float64 {
	sum, slots := 0., 0.
	for g := range z.Nodes {
		n := &z.Nodes[g]
		sum += float64(n.Count*n.Core.Slots) / cmp.Or(n.Speed[k], 1)
		slots += float64(n.Count * n.Core.Slots)
	}
	return sum / math.Max(slots, 1)
}
