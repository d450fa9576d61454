package testbed

import (
	"context"
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/quota"
)

// The addresses are from a range that is reserved for benchmarks. No namespace has a route to any other.
const (
	subnet     = "198.18.0."
	hubAddress = subnet + "1"
)

// nodeName is also the name of the node's cgroup, its network namespace, and the hub's end of its link.
func nodeName(i int) string { return quota.Node(i) }

func nodeAddress(i int) string { return fmt.Sprint(subnet, 10+i) }

// onNode returns a command line that runs in a node's network namespace. "ip netns exec" would hide the cgroups.
func onNode(i int, line ...string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + nodeName(i)}, line...)
}

// buildNetwork creates a bridge, and for each node a namespace with a link to it that is shaped in both directions.
// Unless storeMbps is 0, it limits what the hub sends to all nodes together.
func buildNetwork(ctx context.Context, linksMbps []float64, storeMbps float64) error {
	var lines [][]string
	hub := func(line string) { lines = append(lines, strings.Fields(line)) }
	hub("ip link set lo up")
	hub("ip link add name switch up type bridge")
	hub("ip address add " + hubAddress + "/24 dev switch")
	if storeMbps > 0 {
		hub("tc qdisc add dev switch" + shaperOf(storeMbps))
	}
	for i, mbps := range linksMbps {
		node := func(line string) { lines = append(lines, onNode(i, strings.Fields(line)...)) }
		shaper := shaperOf(mbps)
		name := nodeName(i)
		hub("ip netns add " + name)
		hub("ip link add name " + name + " master switch up type veth peer name uplink netns " + name)
		hub("tc qdisc add dev " + name + shaper)
		node("tc qdisc add dev uplink" + shaper)
		node("ip address add " + nodeAddress(i) + "/24 dev uplink")
		node("ip link set dev uplink up")
		node("ip link set lo up")
	}
	for _, line := range lines {
		if err := execute(command(ctx, line...)); err != nil {
			return fmt.Errorf("the kernel must support bridge, veth and tbf: %q: %w", strings.Join(line, " "), err)
		}
	}
	return nil
}

// shaperOf returns the arguments of tc. The bucket holds one offloaded TCP segment, or 1 ms of a fast link.
func shaperOf(mbps float64) string {
	return fmt.Sprintf(" root tbf rate %.0fkbit latency 20ms burst %.0f", 1000*mbps, max(72<<10, 125*mbps))
}
