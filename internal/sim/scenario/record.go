package scenario

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/sim"
	"github.com/rubato-faas/rubato/zonesched"
)

// A recording of a live cluster has JSON lines, and may be gzipped. The first line has the version. Each other line is
// a zone, a node, a function, a call or the end. Zones, nodes and functions come before the calls that refer to them.

// RecordVersion is the version of the format. This program reads and writes no other.
const RecordVersion = 1

// maxRecordLine limits a line. A call with all its inputs takes about 2 kB.
const maxRecordLine = 64 << 10

// RecordLine is one line. Exactly one of its fields is set.
type RecordLine struct {
	Head     *RecordHead     `json:"rubato_record,omitempty"`
	Zone     *RecordZone     `json:"zone,omitempty"`
	Node     *RecordNode     `json:"node,omitempty"`
	Function *RecordFunction `json:"function,omitempty"`
	Call     *RecordCall     `json:"call,omitempty"`
	End      *RecordEnd      `json:"end,omitempty"`
}

// RecordHead is the first line.
type RecordHead struct {
	Version int       `json:"version"`
	Began   time.Time `json:"began"`
}

// RecordZone is the state of a zone at the start of the recording.
type RecordZone struct {
	Name   string `json:"name"`
	Tier   string `json:"tier"`
	Region string `json:"region,omitempty"`
	Policy string `json:"policy"`
	Mode   string `json:"mode,omitempty"` // mode of the zone's policy; modes of single functions are not recorded
	// Settings has the scheduler's settings by name, as below zone.scheduler in the configuration. Older recordings
	// have none.
	Settings map[string]any `json:"settings,omitempty"`

	core    *zonesched.Config // built from Settings when the recording is read
	unknown []string          // settings that this program does not know
}

// RecordNode is the state of a node at the start of the recording.
type RecordNode struct {
	Name       string  `json:"name"`
	Zone       string  `json:"zone"`
	Slots      int     `json:"slots"`
	MemoryMB   int     `json:"memory_mb"`
	CacheBytes int64   `json:"cache_bytes,omitempty"` // 0: not known
	LinkMbps   float64 `json:"link_mbps,omitempty"`   // 0: no limit
	Class      string  `json:"class,omitempty"`
	// MeasuredMbps is the speed of its downloads; 0 if there were none yet.
	MeasuredMbps float64 `json:"measured_mbps,omitempty"`
	Cores        float64 `json:"cores,omitempty"` // or its CPU quota; 0: not known
	ByUse        bool    `json:"by_use,omitempty"`
	Express      bool    `json:"express,omitempty"`

	Labels       api.Labels `json:"labels,omitzero"`
	PricePerHour float64    `json:"price_per_hour,omitempty"`
	EnergyClass  uint8      `json:"energy_class,omitempty"`
}

// RecordFunction is a function with the version that it had at the start of the recording, or at its first call.
type RecordFunction struct {
	Tenant        string  `json:"tenant"`
	Name          string  `json:"name"`
	Version       uint64  `json:"version"`
	Runtime       string  `json:"runtime"`
	Artifact      string  `json:"artifact"` // a hash; functions with the same artifact have the same one
	ArtifactBytes int64   `json:"artifact_bytes"`
	MemoryMB      int     `json:"memory_mb"`
	TimeoutMs     int64   `json:"timeout_ms"`
	DeadlineMs    int64   `json:"deadline_ms,omitempty"`
	DeadlineShare float64 `json:"deadline_share,omitempty"`
	DelayOff      bool    `json:"delay_off,omitempty"`

	Needs       api.Labels `json:"needs,omitzero"`
	MinWarm     int        `json:"min_warm,omitempty"`
	Idempotent  bool       `json:"idempotent,omitempty"`
	PriceWeight float64    `json:"price_weight,omitempty"`
	MissWeight  float64    `json:"miss_weight,omitempty"`
	Concurrency int        `json:"concurrency,omitempty"` // calls that a sandbox takes at once; 0 means 1

	// Use is set in a second line for the function, after the calls.
	Use *RecordUse `json:"use,omitempty"`
}

// RecordUse is a function's measured resource usage, as in api.FunctionUse.
type RecordUse struct {
	HeldMB int `json:"held_mb"`
	PeakMB int `json:"peak_mb"`
	Share  int `json:"core_permille"`
}

// ID returns "tenant/name".
func (f *RecordFunction) ID() string { return f.Tenant + "/" + f.Name }

// RecordInput is an input object of a call. It has a hash of the key.
type RecordInput struct {
	Object string `json:"o"`
	Bytes  int64  `json:"b"`
}

// RecordCall is one completed call. Times are in ms.
type RecordCall struct {
	ID       string  `json:"id,omitempty"` // a hash; retries of a rejected call have the same one
	AtMs     float64 `json:"at_ms"`        // since the start of the recording
	Zone     string  `json:"zone"`
	From     string  `json:"from,omitempty"` // zone that forwarded the call, if that is recorded, too
	Function string  `json:"fn"`
	Version  uint64  `json:"v"`

	PayloadBytes int64         `json:"payload,omitempty"`
	Inputs       []RecordInput `json:"inputs,omitempty"`
	BudgetMs     int64         `json:"budget_ms,omitempty"`
	Priority     uint8         `json:"priority,omitempty"`
	Affinity     string        `json:"affinity,omitempty"` // a hash
	Async        bool          `json:"async,omitempty"`
	// Sketch is what the call asked for. KeyRank is the rank of its affinity key in the sandbox that ran it. Older
	// recordings have neither.
	Sketch  *api.Sketch `json:"sketch,omitempty"`
	KeyRank api.KeyRank `json:"key_rank,omitempty"`

	Code         api.Code `json:"code,omitempty"`
	Decision     string   `json:"decision"`
	Node         string   `json:"node,omitempty"`
	RanIn        string   `json:"ran_in,omitempty"` // the node's zone, if the call was forwarded
	Start        string   `json:"start,omitempty"`  // state of the sandbox when the call came
	DelayMs      float64  `json:"delay_ms"`
	QueueMs      float64  `json:"queue_ms"`
	FetchMs      float64  `json:"fetch_ms"`
	InitMs       float64  `json:"init_ms"`
	StalledMs    float64  `json:"stalled_ms,omitempty"` // part of InitMs, spent waiting for a core
	RunMs        float64  `json:"run_ms"`
	NetMs        float64  `json:"net_ms"`
	TotalMs      float64  `json:"total_ms"`
	FetchedBytes int64    `json:"fetched,omitempty"`
	// S3 counts the call's reads through the caching proxy. Its downloads are part of FetchedBytes, and may be part of
	// FetchMs.
	S3 api.S3Use `json:"s3,omitzero"`
	// Hint is the S3 object that the request names, if it names exactly one. It has the size that the scheduler assumed.
	Hint *RecordInput `json:"hint,omitempty"`

	object api.Object // what a replay reads from S3, see replayS3

	// These fields explain the decision, for analyses that weigh calls by their probability. Replays ignore them. Share
	// is the share of calls that the policy decided. Propensity is the probability with which the policy made this
	// choice. It is 0 if the policy decided nothing, or if the recording is older than these fields. For a delayed or
	// queued call, the fields are about the decision to wait, not about the slot that it got later.
	Policy     string  `json:"policy,omitempty"`
	Share      float64 `json:"share,omitempty"`
	Clause     string  `json:"clause,omitempty"`
	Mode       string  `json:"mode,omitempty"`
	Model      uint64  `json:"model,omitempty"`
	Propensity float64 `json:"propensity,omitempty"`
}

// place returns a name that is unique among the nodes of all zones.
func (n *RecordNode) place() string { return n.Zone + "/" + n.Name }

// place returns that name for the node on which the call ran.
func (c *RecordCall) place() string { return cmp.Or(c.RanIn, c.Zone) + "/" + c.Node }

// RecordEnd is the last line. Lost calls were overwritten before they were read. UnderWay calls were still in flight.
// Gaps is how often a zone could not be reached or changed its leader. Calls that completed during a gap are missing,
// and their number is unknown.
type RecordEnd struct {
	DurationMs float64 `json:"duration_ms"`
	Calls      int     `json:"calls"`
	Lost       uint64  `json:"lost"`
	UnderWay   int     `json:"under_way"`
	Gaps       int     `json:"gaps"`
}

// Recorder writes a recording.
type Recorder struct{ e *json.Encoder }

// NewRecorder writes the first line.
func NewRecorder(w io.Writer, began time.Time) (*Recorder, error) {
	r := &Recorder{json.NewEncoder(w)}
	return r, r.Write(RecordLine{Head: &RecordHead{RecordVersion, began.UTC()}})
}

// Write writes one line.
func (r *Recorder) Write(l RecordLine) error { return r.e.Encode(l) }

// Record is a recording as it was read.
type Record struct {
	Head      RecordHead
	Zones     []RecordZone
	Nodes     []RecordNode
	Functions []RecordFunction
	Calls     []RecordCall
	fromMs    float64              // start of the replayed part; earlier calls are left out
	early     int                  // number of earlier calls
	cut       int                  // number of calls beyond MaxCalls
	uses      map[string]RecordUse // by function
	// End is nil if the recording was cut off.
	End *RecordEnd
}

// ReadRecord reads and checks a recording. It keeps only calls that arrived at least from after the start. A recording
// can have any length, because at most MaxCalls calls are kept.
func ReadRecord(r io.Reader, from time.Duration) (*Record, error) {
	src, err := gunzip(r)
	if err != nil {
		return nil, fmt.Errorf("record: %w", err)
	}
	lines := bufio.NewScanner(src)
	lines.Buffer(nil, maxRecordLine)
	rec := Record{fromMs: float64(from) / 1e6, uses: map[string]RecordUse{}}
	known := recordNames{map[string]string{}, map[string]string{}, map[string]string{}}
	n := 0
	for lines.Scan() {
		n++
		if err := rec.line(lines.Bytes(), &known); err != nil {
			return nil, fmt.Errorf("%w: record, line %d: %w", api.ErrInvalid, n, err)
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return nil, fmt.Errorf("%w: record, line %d: more than %d bytes", api.ErrTooLarge, n+1, maxRecordLine)
	// After a kill, the file ends with half a gzip block. Use everything before it.
	case errors.Is(err, io.ErrUnexpectedEOF):
	case err != nil:
		return nil, fmt.Errorf("record, line %d: %w", n+1, err)
	}
	if rec.Head.Version == 0 {
		return nil, fmt.Errorf("%w: record: empty: want a file that `rubato record` wrote", api.ErrInvalid)
	}
	if rec.early > 0 && len(rec.Calls) == 0 {
		return nil, fmt.Errorf("%w: record: none of its %d calls arrived after %v", api.ErrInvalid, rec.early, from)
	}
	return &rec, nil
}

// recordNames are the names that lines may refer to. Calls share these strings.
type recordNames struct{ zones, nodes, functions map[string]string }

func (r *Record) line(b []byte, known *recordNames) error {
	var l RecordLine
	d := json.NewDecoder(bytes.NewReader(b))
	if err := d.Decode(&l); err != nil {
		return fmt.Errorf("no JSON of a record: %w", err)
	}
	if (l.Head == nil) != (r.Head.Version > 0) || r.End != nil {
		return errors.New(`want {"rubato_record": ...} first and only there, and nothing after {"end": ...}`)
	}
	switch {
	case l.Head != nil:
		if l.Head.Version != RecordVersion {
			return fmt.Errorf("version %d: this program reads version %d", l.Head.Version, RecordVersion)
		}
		r.Head = *l.Head
	case l.Zone != nil:
		return r.zone(l.Zone, known)
	case l.Node != nil:
		return r.node(l.Node, known)
	case l.Function != nil:
		return r.function(l.Function, known)
	case l.Call != nil:
		return r.call(l.Call, known)
	case l.End != nil:
		if !inMs(l.End.DurationMs) || l.End.UnderWay < 0 || l.End.Gaps < 0 {
			return fmt.Errorf("end %+v: want nothing negative, and a duration of at most %v", *l.End, MaxDuration)
		}
		l.End.DurationMs = max(l.End.DurationMs-r.fromMs, 0)
		r.End = l.End
	default:
		return errors.New("want one of zone, node, function, call and end")
	}
	return nil
}

// inMs reports whether all times are valid: not negative, and not longer than the longest simulation.
func inMs(ms ...float64) bool {
	for _, x := range ms {
		if !(x >= 0 && x <= float64(MaxDuration/time.Millisecond)) {
			return false
		}
	}
	return true
}

func (r *Record) zone(z *RecordZone, known *recordNames) error {
	if err := api.CheckName("zone", z.Name); err != nil {
		return err
	}
	if _, err := api.ParseTier(z.Tier); err != nil {
		return err
	}
	if z.Mode != "" {
		if _, err := zonesched.ParseMode(z.Mode); err != nil {
			return err
		}
	}
	if known.zones[z.Name] != "" || len(r.Zones) >= sim.MaxZones {
		return fmt.Errorf("zone %s: want each once, and at most %d", z.Name, sim.MaxZones)
	}
	if err := z.configure(); err != nil {
		return fmt.Errorf("zone %s: %w", z.Name, err)
	}
	known.zones[z.Name] = z.Name
	r.Zones = append(r.Zones, *z)
	return nil
}

// configure builds the scheduler's configuration from the settings, without policy and mode: the replay sets those.
func (z *RecordZone) configure() error {
	core := zonesched.DefaultConfig()
	known, err := conf.Values(&core)
	if err != nil {
		return err
	}
	delete(known, "policy")
	delete(known, "mode")
	settings := map[string]any{}
	for name, value := range z.Settings {
		if _, ok := known[name]; ok {
			settings[name] = value
		} else if name != "policy" && name != "mode" {
			z.unknown = append(z.unknown, name)
		}
	}
	slices.Sort(z.unknown)
	z.core = &core
	return conf.Load(&core, conf.Options{Values: settings})
}

func (r *Record) node(n *RecordNode, known *recordNames) error {
	if err := api.CheckName("node", n.Name); err != nil {
		return err
	}
	switch {
	case known.zones[n.Zone] == "":
		return fmt.Errorf("node %s: no line of zone %.60q before it", n.Name, n.Zone)
	case known.nodes[n.place()] != "" || len(r.Nodes) >= maxNodes:
		return fmt.Errorf("node %s: want each once in a zone, and at most %d in all", n.Name, maxNodes)
	case n.CacheBytes < 0 || min(n.LinkMbps, n.MeasuredMbps) < 0 || max(n.LinkMbps, n.MeasuredMbps) > 1e9 ||
		len(n.Class) > api.MaxNameLen || n.Slots < 1 || n.MemoryMB < 1 || n.Cores < 0 ||
		!(n.PricePerHour >= 0 && n.PricePerHour <= api.MaxPrice) || n.EnergyClass > api.MaxEnergyClass:
		return fmt.Errorf("node %+v: want slots and memory, and nothing negative", *n)
	}
	if err := n.Labels.Validate(); err != nil {
		return fmt.Errorf("node %s: %w", n.Name, err)
	}
	known.nodes[n.place()] = n.Name
	r.Nodes = append(r.Nodes, *n)
	return nil
}

func (r *Record) function(f *RecordFunction, known *recordNames) error {
	if err := errors.Join(api.CheckName("tenant", f.Tenant), api.CheckFunction(f.Name)); err != nil {
		return err
	}
	id := f.ID()
	if known.functions[id] != "" {
		if f.Use != nil {
			r.uses[id] = *f.Use
		}
		return nil // otherwise another version
	}
	if len(r.Functions) >= maxTraceFunctions || len(f.Artifact) > 64 {
		return fmt.Errorf("function %s: want at most %d, and a hash of the artifact", id, maxTraceFunctions)
	}
	spec := f.spec(1)
	if err := spec.Validate(); err != nil {
		return err
	}
	known.functions[id] = id
	r.Functions = append(r.Functions, *f)
	return nil
}

// spec returns the function as the cores need it. Its artifact is only a number.
func (f *RecordFunction) spec(artifact int) api.Function {
	return api.Function{
		Tenant: f.Tenant, Name: f.Name, Version: 1, Runtime: api.Runtime(f.Runtime), Artifact: fmt.Sprintf("%064x", artifact),
		ArtifactBytes: f.ArtifactBytes,
		MemoryMB:      f.MemoryMB, Timeout: time.Duration(min(f.TimeoutMs, 1e12)) * time.Millisecond, DelayOff: f.DelayOff,
		Idempotent: f.Idempotent,
		Objective: api.Objective{
			Deadline: time.Duration(min(f.DeadlineMs, 1e12)) * time.Millisecond, Share: f.DeadlineShare,
			PriceWeight: f.PriceWeight, MissWeight: f.MissWeight,
		},
		Needs: f.Needs.Clone(), MinWarm: f.MinWarm, Concurrency: f.Concurrency,
	}
}

func (r *Record) call(c *RecordCall, known *recordNames) error {
	zone, fn := known.zones[c.Zone], known.functions[c.Function]
	if zone == "" || fn == "" {
		return fmt.Errorf("call of %.130q in zone %.60q: want both on lines before it", c.Function, c.Zone)
	}
	if !inMs(c.AtMs, c.DelayMs, c.QueueMs, c.FetchMs, c.InitMs, c.RunMs, c.NetMs, c.TotalMs, c.StalledMs) {
		return fmt.Errorf("times %v, %v, %v, %v, %v, %v, %v, %v ms: want none negative or above %v", c.AtMs, c.DelayMs,
			c.QueueMs, c.FetchMs, c.InitMs, c.RunMs, c.NetMs, c.TotalMs, MaxDuration)
	}
	ok := len(c.ID) <= api.MaxKeyLen && c.PayloadBytes >= 0 && c.PayloadBytes <= 1<<40 && c.FetchedBytes >= 0 &&
		c.FetchedBytes <= 1<<50 && c.BudgetMs >= 0 && c.BudgetMs <= api.MaxTimeout.Milliseconds() &&
		c.Priority <= 9 && len(c.Inputs) <= api.MaxInputs && len(c.Affinity) <= api.MaxKeyLen
	for _, o := range c.Inputs {
		ok = ok && api.CheckKey(o.Object) == nil && o.Bytes >= 0 && o.Bytes <= 1<<40
	}
	if c.Hint != nil {
		ok = ok && len(c.Hint.Object) <= api.MaxNameLen && max(c.S3.SavedBytes, c.S3.DownloadedBytes) <= 1<<40
	}
	if !ok {
		return fmt.Errorf(
			"call of %s at %v ms: want sizes of 0-2^40 bytes, a budget of at most %v, a priority of 0-9 and "+
				"at most %d inputs with keys",
			fn, c.AtMs, api.MaxTimeout, api.MaxInputs,
		)
	}
	if c.KeyRank > api.KeyMissing {
		return fmt.Errorf("call of %s at %v ms: key rank %d: want 0-%d", fn, c.AtMs, c.KeyRank, api.KeyMissing)
	}
	if c.AtMs -= r.fromMs; c.AtMs < 0 {
		r.early++
		return nil
	}
	if len(r.Calls) >= MaxCalls {
		r.cut++
		return nil
	}
	c.Zone, c.Function = zone, fn
	// The node is unknown if it joined later, or if its zone is not recorded.
	c.Node, c.RanIn = known.nodes[c.place()], known.zones[c.RanIn]
	if known.zones[c.From] == "" {
		c.From = "" // the other zone is not recorded, so the call arrives here
	}
	r.Calls = append(r.Calls, *c)
	return nil
}
