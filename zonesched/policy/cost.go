package policy

// Cost is what it costs to run a call on a candidate, part by part, in milliseconds. Records and explanations show
// it.
type Cost struct {
	StartMs    float64 `json:"start_ms"`              // until the call can start
	LinkMs     float64 `json:"link_ms"`               // to the node and back, without fetching
	ExecMs     float64 `json:"exec_ms"`               // predicted execution: fetch, init and run
	LayersMs   float64 `json:"layers_ms,omitempty"`   // to fetch and unpack layers that the node lacks
	AffinityMs float64 `json:"affinity_ms,omitempty"` // gain on the node of the caller's affinity key; below 0
	// The rest is what the choice costs other calls, or what the function's owner weighs.
	EvictMs    float64 `json:"evict_ms"`            // the sandboxes that a new one evicts
	PushMs     float64 `json:"push_ms,omitempty"`   // the objects or the key's state that it displaces
	FragmentMs float64 `json:"strand_ms,omitempty"` // the slots that are left without memory meanwhile
	PriceMs    float64 `json:"price_ms,omitempty"`  // the owner's weight of the node's price
	MissMs     float64 `json:"miss_ms,omitempty"`   // the owner's weight of a missed deadline
	// TailMs is for model servers only.
	ContentionMs float64 `json:"contention_ms,omitempty"` // the time that it adds to other calls
	TailMs       float64 `json:"tail_ms,omitempty"`       // the weight of a run that takes much longer than predicted
}

// TotalMs is the sum of all parts.
func (c *Cost) TotalMs() float64 {
	return c.StartMs + c.LinkMs + c.ExecMs + c.LayersMs + c.AffinityMs + c.OthersMs()
}

// OthersMs is the part of the cost that does not make the call itself slower.
func (c *Cost) OthersMs() float64 {
	return c.EvictMs + c.PushMs + c.FragmentMs + c.PriceMs + c.MissMs + c.ContentionMs + c.TailMs
}

// Cost returns the candidate's cost, part by part.
func (c *Candidate) Cost() Cost {
	exec := c.Est.MedianMs()
	cost := Cost{
		StartMs: c.StartMs, LinkMs: c.LinkMs, ExecMs: exec, LayersMs: c.LayersMs, EvictMs: c.EvictMs, PushMs: c.PushMs,
		FragmentMs: c.Fragments * exec, PriceMs: c.PriceMs, MissMs: c.MissMs, ContentionMs: c.ContentionMs,
		TailMs: c.TailMs,
	}
	if c.Affine {
		cost.AffinityMs = -affinityGain * exec
	}
	return cost
}

// CostMs is the predicted time from now to the result, plus what the choice costs others.
func (c *Candidate) CostMs() float64 {
	cost := c.Cost()
	return cost.TotalMs()
}

// affinityGain is the share of its execution that a call is assumed to gain on the node of its affinity key.
const affinityGain = .1
