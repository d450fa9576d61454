package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"
)

// Objective says what the owner of a function wants. The scheduler minimizes the latency in
// milliseconds, plus the costs that the weights below add.
type Objective struct {
	// Deadline is the time from arrival to response that calls should meet; 0 means none.
	Deadline time.Duration `msgpack:"d" json:"deadline"`
	// Share is the share of calls that must meet it (default 0.95).
	Share float64 `msgpack:"s" json:"share"`
	// PriceWeight turns money into milliseconds: an hour on a slot costs PriceWeight times the node's price_per_hour. 0
	// ignores prices.
	PriceWeight float64 `msgpack:"pw,omitempty" json:"price_weight,omitempty"`
	// MissWeight is the cost of a certain miss of the deadline, in milliseconds. 0 adds no cost; the policy still takes
	// deadlines into account.
	MissWeight float64 `msgpack:"mw,omitempty" json:"miss_weight,omitempty"`
}

// Limits of the objective's weights.
const (
	// MaxPriceWeight is in ms per unit of price.
	MaxPriceWeight = 1e9
	// MaxMissWeight is in ms.
	MaxMissWeight = float64(MaxTimeout / time.Millisecond)
)

// Function is one deployed version of a function. It never changes: a new deployment makes a new Version.
type Function struct {
	Tenant  string `msgpack:"t" json:"tenant"`
	Name    string `msgpack:"n" json:"name"`
	Version uint64 `msgpack:"v" json:"version"`
	// Artifact is the SHA-256 (hex) of the program.
	Runtime       Runtime       `msgpack:"r" json:"runtime"`
	Artifact      string        `msgpack:"a" json:"artifact"`
	ArtifactBytes int64         `msgpack:"ab" json:"artifact_bytes"`
	MemoryMB      int           `msgpack:"m" json:"memory_mb"`
	Timeout       time.Duration `msgpack:"to" json:"timeout"`
	Objective     Objective     `msgpack:"o" json:"objective"`
	// DelayOff makes the scheduler run every call at once on the best free node.
	DelayOff bool `msgpack:"do" json:"delay_off"`
	// Idempotent: the owner says that the function may run twice for one call, even at the same time. Then the scheduler
	// may send a slow call to a second node.
	Idempotent bool              `msgpack:"id,omitempty" json:"idempotent,omitempty"`
	Env        map[string]string `msgpack:"e" json:"env,omitempty"`
	// Needs are the labels that a node must have to run the function. The zero value fits every node.
	Needs Labels `msgpack:"nd,omitempty" json:"needs,omitzero"`
	// MinWarm is how many sandboxes each zone keeps warm, also without calls.
	MinWarm int `msgpack:"mw,omitempty" json:"min_warm,omitempty"`
	// SecretsStamp stands for the current values of its secrets, and for Controls.Restarts. It is 0 in the catalog:
	// schedulers set it in their own copy, and send that to nodes.
	SecretsStamp uint64 `msgpack:"sst,omitempty" json:"-"`

	Extras `msgpack:",inline"`
}

// Key names this version: "tenant/name@version".
func (f *Function) Key() string {
	return f.Tenant + "/" + f.Name + "@" + strconv.FormatUint(f.Version, 10)
}

// ID names the function, without its version: "tenant/name".
func (f *Function) ID() string { return f.Tenant + "/" + f.Name }

// Fingerprint tells apart versions that have the same Key: a staged one, and the one that was then deployed. It ignores
// what only describes the deployment, and is never 0.
func (f *Function) Fingerprint() uint64 {
	c := *f
	c.ModifiedMs, c.Kept, c.Named, c.MinWarm, c.Objective = 0, nil, nil, 0, Objective{}
	b, _ := json.Marshal(&c) // cannot fail: only Objective has floating-point numbers
	return Hash(string(b)) | 1
}

// Artifacts returns the digests of the function's artifact and layers.
func (f *Function) Artifacts() []string {
	if f.IsModel() {
		return nil
	}
	out := []string{f.Artifact}
	for i := range f.Layers {
		out = append(out, f.Layers[i].Artifact)
	}
	return out
}

// Forks reports whether the function is a Python handler that takes several calls at once, in forked workers.
func (e *Extras) Forks() bool { return e.Concurrency > 1 && e.Interpreter == "python3" && e.Web == nil }

// CallsPerSandbox is how many calls one sandbox takes at once.
func (f *Function) CallsPerSandbox() int {
	if f.Concurrency == 0 && f.Web != nil {
		return DefaultConcurrency
	}
	return max(f.Concurrency, 1)
}

// ShareMB is the part of a sandbox's declared memory that counts for one of the calls in it.
func (f *Function) ShareMB() int { return ShareOf(f.MemoryMB, f.CallsPerSandbox()) }

// ShareOf divides something that several calls share. Each has at least 1, unless there is nothing.
func ShareOf(whole, calls int) int { return (whole + calls - 1) / calls }

// Clone returns a copy that shares nothing with f.
func (f *Function) Clone() Function {
	c := *f
	c.Env, c.Needs = maps.Clone(f.Env), f.Needs.Clone()
	c.Layers, c.Sites, c.Tags = slices.Clone(f.Layers), slices.Clone(f.Sites), maps.Clone(f.Tags)
	c.Kept, c.Named, c.Secrets = maps.Clone(f.Kept), slices.Clone(f.Named), maps.Clone(f.Secrets)
	c.Calls, c.Routes = slices.Clone(f.Calls), slices.Clone(f.Routes)
	c.EventHeaders = slices.Clone(f.EventHeaders)
	if f.Web != nil {
		w := *f.Web
		c.Web = &w
	}
	if f.HTTP != nil {
		h := *f.HTTP
		h.Origins, h.Methods = slices.Clone(h.Origins), slices.Clone(h.Methods)
		h.Headers, h.Exposed = slices.Clone(h.Headers), slices.Clone(h.Exposed)
		h.CallerHeaders = slices.Clone(h.CallerHeaders)
		c.HTTP = &h
	}
	return c
}

// Requires returns all that a node must offer to run the function: Needs, and the capabilities that its package takes.
func (f *Function) Requires() Labels {
	l := f.Needs
	l.Runs, l.Models = nil, nil
	switch {
	case f.IsModel():
		l.Runs, l.Models = []string{RunsModels}, []string{CanonicalModel(f.Model)}
	case f.Package == PackageImage:
		l.Runs = append(l.Runs, RunsImage)
	case f.Package == PackageZip || len(f.Layers) > 0:
		l.Runs = append(l.Runs, RunsZip)
	}
	if f.Interpreter != "" {
		l.Runs = append(l.Runs, f.Interpreter)
	}
	switch f.Isolation {
	case "", IsolationProcess, IsolationLandlock:
		if f.Network == NetworkNone {
			l.Runs = append(l.Runs, IsolationNamespaces)
		} else if f.Isolation == IsolationLandlock {
			l.Runs = append(l.Runs, IsolationLandlock)
		}
	default:
		l.Runs = append(l.Runs, f.Isolation)
	}
	if f.Web != nil {
		l.Runs = append(l.Runs, RunsWeb)
	}
	if len(f.Secrets) > 0 {
		l.Runs = append(l.Runs, RunsSecrets)
	}
	if len(f.Calls) > 0 {
		l.Runs = append(l.Runs, RunsCalls)
	}
	if f.Network == NetworkOutbound || f.Network == "" && f.Web != nil { // or everybody could reach the server
		l.Runs = append(l.Runs, NetworkOutbound)
	}
	return l
}

const maxMemoryMB = 1 << 20

// Validate reports all errors at once.
func (f *Function) Validate() error {
	var v Validator
	v.Add(CheckName("tenant", f.Tenant), CheckFunction(f.Name))
	if f.IsModel() {
		f.validateModel(&v)
	} else {
		v.Require(f.Runtime == RuntimeProcess || f.Runtime == RuntimeWasm,
			"runtime %q: want process or wasm", clip(string(f.Runtime)))
		v.Require(len(f.Artifact) == 64, "artifact %q: want the SHA-256 of the artifact in hex", clip(f.Artifact))
		v.Require(f.ArtifactBytes > 0 && f.ArtifactBytes <= MaxArtifactBytes,
			"artifact of %d bytes: want 1-%d", f.ArtifactBytes, int64(MaxArtifactBytes))
	}
	v.Require(f.MemoryMB >= 1 && f.MemoryMB <= maxMemoryMB, "memory %d MB: want 1-%d", f.MemoryMB, maxMemoryMB)
	v.Require(len(f.Needs.Models) == 0, "needs: only attached servers have models")
	v.Require(f.Timeout >= time.Millisecond && f.Timeout <= MaxTimeout,
		"timeout %v: want 1ms-%v", f.Timeout, MaxTimeout)
	v.Add(f.Objective.validate())
	if err := f.Needs.Validate(); err != nil {
		v.Add(fmt.Errorf("needs: %w", err))
	}
	v.Require(f.MinWarm >= 0 && f.MinWarm <= MaxMinWarm, "min_warm %d: want 0-%d", f.MinWarm, MaxMinWarm)
	v.Require(len(f.Env) <= 64, "%d environment variables: want at most 64", len(f.Env))
	v.Add(f.validate(f.Runtime))
	return v.Err()
}

func (o Objective) validate() error {
	v := Validator{Prefix: "objective "}
	v.Require(o.Deadline >= 0 && o.Deadline <= MaxTimeout, "deadline %v: want 0 (none) to %v", o.Deadline, MaxTimeout)
	v.Require(o.Share >= 0 && o.Share < 1 || math.IsNaN(o.Share), // the catalog rejects NaN
		"share %v: want at least 0 and below 1 (0 means the default 0.95)", o.Share)
	v.Require(o.PriceWeight >= 0 && o.PriceWeight <= MaxPriceWeight,
		"price weight %v: want 0-%v ms per unit of price", o.PriceWeight, MaxPriceWeight)
	v.Require(o.MissWeight >= 0 && o.MissWeight <= MaxMissWeight,
		"miss weight %v: want 0-%v ms", o.MissWeight, MaxMissWeight)
	return v.Err()
}

// Alpha returns the share of calls that may miss the deadline.
func (o Objective) Alpha() float64 {
	if o.Share <= 0 {
		return .05
	}
	return 1 - o.Share
}

// DefaultKeepAlive is how long an idle sandbox is kept by default. Connections, tokens and dates from its start go
// stale, and functions that were written for AWS Lambda rely on being started again.
const DefaultKeepAlive = time.Hour
