package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/sim/scenario"
	"github.com/rubato-faas/rubato/zonesched/admin"
	"github.com/rubato-faas/rubato/zonesched/record"
)

func newRecord(g *globals) *cobra.Command {
	var out string
	var length time.Duration
	var zones []string
	cmd := &cobra.Command{
		Use: "record", Short: "Record live calls for replay in the simulator", Args: cobra.NoArgs,
		Annotations: map[string]string{noTimeout: "yes"},
		Long: `Write the cluster state and one line per call (arrival, inputs, timing and decision) to a file,
until interrupted or for the duration of --for. To replay the calls under another policy or on other nodes,
use "rubato sim run --replay FILE" or "rubato sim compare --replay FILE".

Payloads and results are not recorded. Object keys and affinity keys are replaced by hashes with a secret
salt. Tenant, function, zone and node names are recorded. Model servers and the calls of models are
left out. Requires an operator token.`,
		Example: "  rubato record --out yesterday.jsonl.gz --for 10m\n  rubato record --out edge.jsonl --zone edge",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if out == "" {
				return usage("--out is required: specify an output file, such as yesterday.jsonl.gz")
			}
			if length < 0 || length > scenario.MaxDuration {
				return usage("--for %v: want 0 (until interrupted) to %v", length, scenario.MaxDuration)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				end, err := recordTo(ctx, cmd, c, out, length, zones)
				if err != nil {
					return err
				}
				if end.Calls == 0 {
					fmt.Fprintln(cmd.ErrOrStderr(),
						"no call completed during the recording: the file has nothing to replay")
				}
				return showText(cmd, g.output, end, fmt.Sprintf("%s: %d calls in %v; %d lost, %d in flight, %d gaps\n",
					out, end.Calls, time.Duration(end.DurationMs*1e6).Round(time.Millisecond), end.Lost, end.UnderWay, end.Gaps))
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&out, "out", "",
		"output file (JSON Lines), which must not exist; compressed if the name ends in .gz (-: standard output)")
	f.DurationVar(&length, "for", 0, "recording duration (0: until interrupted)")
	f.StringSliceVar(&zones, "zone", nil, "zones to record (default: all)")
	_ = cmd.RegisterFlagCompletionFunc("zone", g.zoneNames) // the flag exists
	return cmd
}

// recordInterval is the interval at which zones are polled for completed calls. A zone keeps the last 4,096 calls
// (zone.scheduler.records). If more calls end within one interval, the oldest are lost, and counted as lost.
const recordInterval = 250 * time.Millisecond

// recording is a recording in progress.
type recording struct {
	c     *client.Client
	w     *scenario.Recorder
	salt  [16]byte
	began time.Time
	zones []*recordedZone
	known map[string]bool // functions that were listed
	// called has the functions with recorded calls.
	called map[string]bool
	end    scenario.RecordEnd
}

// recordedZone is the position in the call list of a zone.
type recordedZone struct {
	name     string
	from     time.Time // start of the recording by the leader's clock
	ring     string
	next     uint64
	inFlight int
	failing  bool // the last request failed
}

// recordTo writes the file and returns its summary.
func recordTo(ctx context.Context, cmd *cobra.Command, c *client.Client, name string, length time.Duration,
	zones []string) (end *scenario.RecordEnd, err error) {
	var to io.Writer
	if name == input.Stdio {
		to = takeStdout(cmd)
	} else {
		f, openErr := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if openErr != nil {
			return nil, fmt.Errorf("create the recording (--out must be a new file): %w", openErr)
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		to = f
	}
	buf := bufio.NewWriter(to)
	defer func() { err = errors.Join(err, buf.Flush()) }()
	w := io.Writer(buf)
	if strings.HasSuffix(name, ".gz") {
		z := gzip.NewWriter(buf)
		defer func() { err = errors.Join(err, z.Close()) }()
		w = z
	}
	r := &recording{c: c, began: time.Now(), known: map[string]bool{}, called: map[string]bool{}}
	_, _ = rand.Read(r.salt[:]) // never fails
	if r.w, err = scenario.NewRecorder(w, r.began); err != nil {
		return nil, err
	}
	if err := r.begin(ctx, zones); err != nil {
		return nil, err
	}
	return &r.end, r.follow(ctx, cmd.ErrOrStderr(), length)
}

// begin writes the state of the cluster, and finds the current end of each zone's call list.
func (r *recording) begin(ctx context.Context, zones []string) error {
	if len(zones) == 0 {
		var s globald.Status
		if err := r.c.Look(ctx, "zones", &s); err != nil {
			return err
		}
		zones = zonesOf(s)
	}
	for _, name := range zones {
		var v admin.ZoneView
		if err := r.c.Look(ctx, view("zone", name), &v); err != nil {
			return fmt.Errorf("zone %s: %w", name, err)
		}
		z := scenario.RecordZone{Name: v.Zone, Tier: v.Tier, Region: v.Region, Policy: v.Policy, Mode: v.Mode,
			Settings: v.Settings}
		if v.WaitMs > 0 {
			z.Policy += "=" + time.Duration(v.WaitMs*1e6).String()
		}
		if err := r.w.Write(scenario.RecordLine{Zone: &z}); err != nil {
			return err
		}
		var nodes []zoneview.Node
		if err := r.c.Look(ctx, view("nodes", name, "sandboxes", "0"), &nodes); err != nil {
			return fmt.Errorf("zone %s: %w", name, err)
		}
		for _, n := range nodes {
			if !n.Live || n.Draining || n.Server != nil {
				continue // it gets no new calls of functions
			}
			l := scenario.RecordNode{Name: n.Name, Zone: name, Slots: n.Slots, MemoryMB: n.MemMB, CacheBytes: n.CacheMax,
				LinkMbps: n.LinkMbps, Class: n.Class, Labels: n.Labels, PricePerHour: n.PricePerH, EnergyClass: n.EnergyClass,
				MeasuredMbps: n.MeasuredMbps, Cores: n.Cores, ByUse: n.ByUse, Express: n.Express}
			if err := r.w.Write(scenario.RecordLine{Node: &l}); err != nil {
				return err
			}
		}
		r.zones = append(r.zones, &recordedZone{name: name})
	}
	if err := r.functions(ctx); err != nil {
		return err
	}
	for _, z := range r.zones {
		p, err := r.page(ctx, z)
		if err != nil {
			return fmt.Errorf("zone %s: %w", z.name, err)
		}
		z.ring, z.next, z.from = p.Ring, p.Next, p.Now
	}
	return nil
}

// functions writes the functions that are not in the file yet.
func (r *recording) functions(ctx context.Context) error {
	var fns []client.Function
	if err := r.c.Look(ctx, "functions?all=1", &fns); err != nil {
		return err
	}
	for _, f := range fns {
		id := f.Tenant + "/" + f.Name
		if r.known[id] {
			continue
		}
		if r.known[id] = true; f.Runtime == api.RuntimeModel {
			continue
		}
		l := scenario.RecordFunction{
			Tenant: f.Tenant, Name: f.Name, Version: f.Version, Runtime: string(f.Runtime), Artifact: r.hash([]byte(f.Artifact)),
			ArtifactBytes: f.ArtifactBytes,
			MemoryMB:      f.MemoryMB, TimeoutMs: f.TimeoutMs, DeadlineMs: f.ObjectiveDeadlineMs,
			DeadlineShare: f.ObjectiveShare,
			DelayOff:      f.DelayOff,
			Needs:         needs(&f), MinWarm: f.MinWarm,
			Idempotent: f.Idempotent, PriceWeight: f.PriceWeight, MissWeight: f.MissWeight,
			Concurrency: (&api.Function{Extras: f.Extras}).CallsPerSandbox(),
		}
		if err := r.w.Write(scenario.RecordLine{Function: &l}); err != nil {
			return err
		}
	}
	return nil
}

func (r *recording) page(ctx context.Context, z *recordedZone) (admin.Calls, error) {
	var p admin.Calls
	err := r.c.Look(ctx, view("calls", z.name, "since", strconv.FormatUint(z.next, 10)), &p)
	return p, err
}

// finalPollTimeout limits the last requests, after the end of the recording.
const finalPollTimeout = 5 * time.Second

// follow writes calls until ctx ends or length has passed.
func (r *recording) follow(ctx context.Context, progress io.Writer, length time.Duration) error {
	fmt.Fprintf(progress, "recording %d zones\n", len(r.zones))
	tick := time.NewTicker(recordInterval)
	defer tick.Stop()
	var over <-chan time.Time
	if length > 0 {
		over = time.After(length)
	}
	for going := true; going; {
		select {
		case <-tick.C:
		case <-over:
			going = false
		case <-ctx.Done():
			going = false
		}
		look := ctx
		if !going {
			r.end.DurationMs = float64(time.Since(r.began)) / 1e6
			var cancel context.CancelFunc
			look, cancel = context.WithTimeout(context.WithoutCancel(ctx), finalPollTimeout)
			defer cancel()
		}
		for _, z := range r.zones {
			err := r.zone(look, z)
			switch {
			case errors.Is(err, errWrite):
				return err
			case err != nil && (going && ctx.Err() != nil):
				// Interrupted during a request. The loop makes one more.
			case err != nil && !z.failing:
				z.failing = true
				r.end.Gaps++
				fmt.Fprintf(progress, "zone %s: %v\n", z.name, err)
			case err == nil:
				z.failing = false
			}
		}
		if tty := console.Terminal(progress); tty != nil {
			fmt.Fprintf(tty, "\r%d calls, %d lost, %v ", r.end.Calls, r.end.Lost, time.Since(r.began).Round(time.Second))
		}
	}
	if console.IsTerminal(progress) {
		fmt.Fprintln(progress)
	}
	for _, z := range r.zones {
		r.end.UnderWay += z.inFlight
	}
	if err := r.uses(ctx); err != nil {
		return err
	}
	return r.w.Write(scenario.RecordLine{End: &r.end})
}

// errWrite means that the file cannot be written, so the recording stops.
var errWrite = errors.New("write record")

// zone writes the calls that ended in a zone since the last request.
func (r *recording) zone(ctx context.Context, z *recordedZone) error {
	for {
		p, err := r.page(ctx, z)
		if err != nil {
			return err
		}
		if p.Ring != z.ring {
			// A new leader has its own list. Start at its beginning.
			z.ring, z.next = p.Ring, 1
			r.end.Gaps++
			continue
		}
		// Before z.next advances: if this request fails, the next attempt gets the same calls.
		if slices.ContainsFunc(p.Calls, func(d record.Decision) bool { return !r.known[d.Function] }) {
			if err := r.functions(ctx); err != nil {
				return err
			}
		}
		z.next, z.inFlight = p.Next, p.UnderWay
		r.end.Lost += p.Lost
		for i := range p.Calls {
			if err := r.call(z, &p.Calls[i]); err != nil {
				return err
			}
		}
		if len(p.Calls) == 0 {
			return nil
		}
	}
}

// call writes one call of a function, if it arrived during the recording.
func (r *recording) call(z *recordedZone, d *record.Decision) error {
	at := float64(d.Arrived.Sub(z.from)) / 1e6
	if d.Model != "" || at < 0 || r.end.DurationMs > 0 && at > r.end.DurationMs {
		return nil
	}
	if !r.known[d.Function] { // deployed and deleted since the last request
		r.end.Lost++
		return nil
	}
	t := &d.Timing
	l := scenario.RecordCall{
		ID: r.hash([]byte(d.ID)), AtMs: at, Zone: z.name, From: d.From, Function: d.Function, Version: d.Version,
		PayloadBytes: d.PayloadBytes, BudgetMs: d.BudgetMs, Priority: d.Priority, Async: d.Async,
		Sketch: d.Sketch, KeyRank: d.KeyRank,
		Code: d.Code, Decision: d.Kind, Node: t.Node, Start: d.Start, DelayMs: t.DelayMs, QueueMs: t.QueueMs,
		FetchMs: t.FetchMs, InitMs: t.InitMs, StalledMs: d.StalledMs, RunMs: t.RunMs, NetMs: t.NetMs,
		TotalMs: d.TotalMs, FetchedBytes: t.FetchedBytes, S3: t.S3,
		Policy: d.Policy, Share: d.Share, Clause: d.Clause, Mode: d.Mode, Model: d.ModelVersion, Propensity: d.Propensity,
	}
	if t.Zone != z.name && t.Zone != "" {
		l.Decision, l.RanIn = api.DecisionForwarded.String(), t.Zone
	}
	if d.Affinity != 0 {
		l.Affinity = r.hash(binary.LittleEndian.AppendUint64(nil, d.Affinity))
	}
	for _, in := range d.Inputs {
		l.Inputs = append(l.Inputs, r.object(in))
	}
	if len(d.Hints) == 1 {
		l.Hint = new(r.object(d.Hints[0]))
	}
	if err := r.w.Write(scenario.RecordLine{Call: &l}); err != nil {
		return fmt.Errorf("%w: %w", errWrite, err)
	}
	r.end.Calls++
	r.called[d.Function] = true
	return nil
}

func (r *recording) object(in record.Input) scenario.RecordInput {
	return scenario.RecordInput{Object: r.hash(binary.LittleEndian.AppendUint64(nil, in.Hash)), Bytes: in.Bytes}
}

// uses writes the measured resource usage of the functions that were called, as far as finalPollTimeout allows.
func (r *recording) uses(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalPollTimeout)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(r.called)) {
		tenant, name, _ := strings.Cut(id, "/")
		var u api.FunctionUse
		if err := r.c.Look(ctx, "functions/"+name+"."+tenant+"/use", &u); err != nil || u.PeakMB == 0 {
			continue // a replay then uses what the function declares
		}
		use := scenario.RecordUse{HeldMB: u.HeldMB, PeakMB: u.PeakMB, Share: u.Share}
		l := scenario.RecordFunction{Tenant: tenant, Name: name, Use: &use}
		if err := r.w.Write(scenario.RecordLine{Function: &l}); err != nil {
			return err
		}
	}
	return nil
}

// hash replaces a name. The same name has the same hash within one file. The salt prevents dictionary attacks.
func (r *recording) hash(b []byte) string {
	h := sha256.New()
	h.Write(r.salt[:])
	h.Write(b)
	return hex.EncodeToString(h.Sum(nil)[:8])
}
