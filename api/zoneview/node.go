package zoneview

import (
	"fmt"
	"strings"

	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Node is what `rubato nodes` shows about a node.
type Node struct {
	Name         string               `json:"name"`
	Zone         string               `json:"zone"`
	State        string               `json:"state"` // one of the states below
	Live         bool                 `json:"live"`
	Draining     bool                 `json:"draining"`
	Quarantined  bool                 `json:"quarantined"`
	KeptFor      string               `json:"kept_for,omitempty"` // the large call for which it is kept free
	Slots        int                  `json:"slots"`
	Offered      int                  `json:"offered"`         // the same as Slots
	Cores        float64              `json:"cores,omitempty"` // its cores or CPU quota; 0: not known
	Labels       api.Labels           `json:"labels,omitzero"`
	Running      int                  `json:"running"`
	SlotsTaken   float64              `json:"slots_taken"`       // by running calls, of which each takes what it computes
	ByUse        bool                 `json:"by_use"`            // memory and slots are usage-based; otherwise as declared
	Express      bool                 `json:"express,omitempty"` // it takes express calls
	MemMB        int                  `json:"mem_mb"`
	MemUsedMB    int                  `json:"mem_used_mb"`
	PromisedMB   int                  `json:"promised_mb"`            // memory that the functions of running calls declare
	CPUPressure  float64              `json:"cpu_pressure,omitempty"` // share of the time that tasks wait for a core
	CPUUsed      float64              `json:"cpu_used,omitempty"`     // busy share of its host's cores; 0: not known
	LinkMbps     float64              `json:"link_mbps"`
	MeasuredMbps float64              `json:"measured_mbps,omitempty"` // the speed of its recent downloads
	Class        string               `json:"class,omitempty"`
	PricePerH    float64              `json:"price_per_hour,omitempty"`
	EnergyClass  uint8                `json:"energy_class,omitempty"`
	Objects      int                  `json:"objects"`
	ObjectBytes  int64                `json:"object_bytes"`
	CacheMax     int64                `json:"cache_max_bytes,omitempty"`
	SeenMsAgo    float64              `json:"seen_ms_ago"`
	Slower       float64              `json:"slower,omitempty"`      // how many times as long calls take as on equal nodes
	SlowForMs    float64              `json:"slow_for_ms,omitempty"` // as far as the leader knows; 0: it is not slow
	Sandboxes    []wire.SandboxReport `json:"sandboxes"`
	// Server is the model server that the node represents, or nil. Its Sandboxes count places: Busy is the number of
	// calls of a model.
	Server *api.ModelServer `json:"server,omitempty"`
	// S3Stores are as in wire.Heartbeat.
	S3Stores []wire.S3Store `json:"s3_stores,omitempty"`
	// Restrictions are nil if the node allows everything, or if the leader's release does not know them.
	Restrictions *api.Restrictions `json:"restrictions,omitempty"`
	// LimitAccelerator is as in wire.Heartbeat.
	LimitAccelerator bool `json:"limit_accelerator,omitempty"`
	// GVisor: its process functions run in gVisor.
	GVisor bool `json:"gvisor,omitempty"`
	// HealthCheck is the node's last health check.
	HealthCheck *wire.HealthCheck `json:"-"`
	// Failing has the functions that avoid the node, or is nil.
	Failing *Failing `json:"failing,omitempty"`
	// Downloads are the large downloads of code that are in progress.
	Downloads []Download `json:"downloads,omitempty"`
	// IdleSandboxes and BusySandboxes are set by SumSandboxes.
	IdleSandboxes int `json:"idle_sandboxes,omitempty"`
	BusySandboxes int `json:"busy_sandboxes,omitempty"`
}

// SumSandboxes replaces the Sandboxes of nodes by their totals. Model servers keep theirs, which stand for models.
func SumSandboxes(nodes []Node) {
	for i := range nodes {
		if n := &nodes[i]; n.Server == nil {
			for _, s := range n.Sandboxes {
				n.IdleSandboxes += s.Idle
				n.BusySandboxes += s.Busy
			}
			n.Sandboxes = nil
		}
	}
}

// Failing are the functions that fail or hang on a node, and succeed on others.
type Failing struct {
	Count     int      `json:"count"`
	Functions []string `json:"functions"` // the first few, as "tenant/name"
}

// String returns a list like "main/a, main/b and 7 more". It is empty for nil.
func (f *Failing) String() string {
	if f == nil {
		return ""
	}
	list := strings.Join(f.Functions, ", ")
	if more := f.Count - len(f.Functions); more > 0 {
		return fmt.Sprintf("%s and %d more", list, more)
	}
	return list
}

// Remark describes the problem of the node.
func (f *Failing) Remark(node string) wire.Remark {
	return wire.Remark{
		Problem: "fails calls that succeed on other nodes, so these functions avoid it: " + f.String(),
		Fix: "Check its DNS, its network and the allow-lists of their databases. After a repair, run: rubato drain " +
			node + " --undo",
	}
}

// Download is a node's download of a function's code.
type Download struct {
	Function string `json:"function"` // as in wire.SandboxReport
	// Source is the node that sends it, or empty for the object store.
	Source        string `json:"source,omitempty"`
	Bytes         int64  `json:"bytes"`
	ReceivedBytes int64  `json:"received_bytes"`
}

// Suits reports whether the node has the labels in required, which is f.Requires(), and allows f.
func (v *Node) Suits(f *api.Function, required *api.Labels) bool {
	return v.Labels.Meet(required) && v.Restrictions.Forbids(f) == ""
}

// StoresFor returns the names of the S3 stores that the node offers to a tenant. proxied is false if it has no proxy
// for them, because it cannot give sandboxes a private network.
func (v *Node) StoresFor(tenant string) (names []string, proxied bool) {
	for _, s := range v.S3Stores {
		if slices.Contains(s.Tenants, tenant) || slices.Contains(s.Tenants, "*") {
			names = append(names, s.Name)
		}
	}
	return names, slices.Contains(v.Labels.Runs, api.NetworkOutbound)
}

// States of a node.
const (
	NodeLive        = "live"
	NodeKept        = "kept"        // kept free for a call that needs much memory
	NodeQuarantined = "quarantined" // no calls for a while, after several failures in a row
	NodeDraining    = "draining"    // it finishes its calls and takes no new ones
	NodeDrained     = "drained"     // it finished its calls; then it stopped, or (Live) goes on without calls
	NodeLost        = "lost"        // its heartbeats stopped without a drain
)
