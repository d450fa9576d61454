package simulator

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// Limits of a scenario that is played live. Larger ones are rejected.
const (
	maxLiveNodes     = 64
	maxLiveFunctions = 512
	maxLiveCallsPerS = 5000    // on average
	maxLivePayload   = 4 << 20 // a function URL accepts little more
)

// playable returns an error that names all features of a scenario that a live cluster cannot play.
func playable(s *scenario.Scenario, cfg *sim.Config) error {
	var found []string
	reject := func(used bool, feature string) {
		if used && !slices.Contains(found, feature) {
			found = append(found, feature)
		}
	}
	reject(len(cfg.Zones) > 1, "several zones")
	reject(cfg.Loss > 0, "network.loss")
	reject(cfg.Late > 0, "network.late")
	reject(cfg.Learn.Every == 0, "learn.every: 0")
	reject(cfg.Learn.Noise > 0, "learn.noise")
	reject(s.Learn.Window > 0, "learn.window")
	reject(s.Learn.Trees > 0, "learn.trees")
	reject(len(cfg.Functions) > maxLiveFunctions, fmt.Sprintf("more than %d functions", maxLiveFunctions))
	nodes, perS := 0, 0.0
	for z := range cfg.Zones {
		reject(cfg.Zones[z].HostCores > 0, "host_cores")
		reject(cfg.Zones[z].StoreMbps > 0, "store_mbps")
		reject(cfg.Zones[z].Peers, "peers")
		for _, g := range cfg.Zones[z].Nodes {
			nodes += g.Count
			reject(g.MTBF > 0, "mtbf")
			reject(g.Distance > 0, "distance")
			reject(g.FetchPerMB > 0, "fetch_per_mb")
			reject(g.Serial, "serial_link")
			reject(g.Core.Arch != "", "arch")
			reject(g.Server.Parallel > 0, "model_server")
		}
	}
	reject(nodes > maxLiveNodes, fmt.Sprintf("more than %d nodes", maxLiveNodes))
	for i := range s.Functions {
		f := &s.Functions[i]
		reject(f.Crash > 0, "crash")
		reject(f.Hang > 0, "hang")
		reject(f.Concurrency > 1, "concurrency")
		reject(f.S3 != nil, "s3")
		reject(f.Arch != "", "arch")
		reject(f.Accelerator != "", "accelerator")
		reject(len(f.Sites) > 0, "sites")
	}
	for i := range cfg.Streams {
		st := &cfg.Streams[i]
		perS += st.PerS
		reject(len(st.Callers) > 0, "callers")
		reject(st.Async > 0, "async")
	}
	reject(perS > maxLiveCallsPerS, fmt.Sprintf("more than %d calls per second", maxLiveCallsPerS))
	if len(found) == 0 {
		return nil
	}
	return fmt.Errorf("%w: scenario %s cannot be played live, because it has: %s", api.ErrInvalid, s.Name,
		strings.Join(found, ", "))
}
