package noded

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache"
)

// sandboxes starts and closes a node's sandboxes, and runs calls in them. Slow work runs in tasks of the loop.
type sandboxes struct {
	cfg      *Config
	runtimes map[api.Runtime]sandbox.Runtime
	server   *attached.Server // nil unless the node represents one
	loop     *loop
	step     func(nodeagent.Event) // steps the core; call it on the loop
	files    *files
	stores   *stores
	nested   *nested
	logs     *logBuffer
	export   *logExporter // nil unless Config.LogOutput
	streams  *streams
	log      *slog.Logger

	// Owned by the loop.
	boxes     map[uint64]*box
	cancels   map[string]context.CancelCauseFunc // of running calls, by ID
	lastClose time.Time                          // the latest time that close was given
	gpuExits  []<-chan struct{}                  // of the boxes on the GPU that are exiting
}

// box is a sandbox, as the shell sees it.
type box struct {
	sb        sandbox.Sandbox // set once, before the first call
	arn       string          // of its function
	function  string          // its Function.ID
	onGPU     bool
	closed    bool // closed before it had started
	output    *boxOutput
	readiness *readiness // after its last result; nil if there was none, or if the sandbox cannot tell
	mask      mask
	meter     meter
	s3        s3cache.Meter
	load      *loadMeter // set with sb, if that can have several calls or connections
	oom       oomState
	caller    *caller
}

// runtimeFor returns fn's runtime, and makes sure that fn's layers are on disk.
func (s *sandboxes) runtimeFor(ctx context.Context, fn *api.Function) (sandbox.Runtime, error) {
	if rt := s.runtimes[fn.Runtime]; rt != nil {
		return rt, s.files.fetchLayers(ctx, fn, fetchOptions{})
	}
	return nil, fmt.Errorf("%w: runtime %q is not installed on this node", api.ErrUnavailable, fn.Runtime)
}

func (s *sandboxes) prepare(ctx context.Context, fn *api.Function) error {
	rt, err := s.runtimeFor(ctx, fn)
	if err != nil {
		return err
	}
	return rt.Prepare(ctx, fn, s.files.artifactPath(fn.Artifact))
}

// start starts a sandbox in the background. The box exists at once, so that the sandbox can be closed meanwhile.
// For gpuFull, see nodeagent.Action. Call it on the loop.
func (s *sandboxes) start(id uint64, run *wire.Run, gpuFull bool) {
	fn := &run.Fn
	b := &box{arn: sandbox.ARN(fn.Tenant, fn.Name), mask: newMask(run.Secrets), caller: s.nested.newCaller(id, run)}
	b.function = fn.ID()
	b.output = s.newOutput(id, fn, b.mask)
	b.onGPU = fn.Needs.Accelerator != ""
	s.boxes[id] = b
	var exits []<-chan struct{}
	if gpuFull {
		s.log.Info("start retried on a full GPU", "function", b.function)
		exits = slices.Clone(s.gpuExits)
	}
	s.loop.tasks.Go(func() {
		for _, exited := range exits {
			<-exited
		}
		sb, err := s.launch(run, b, b.output.print)
		ev := nodeagent.Event{Kind: nodeagent.EvStarted, Sandbox: id}
		if m, ok := sb.(sandbox.Metered); ok && err == nil {
			usage, _ := m.Usage() // zero if it has exited
			ev.Took = usage.CPUTime
		}
		if err == nil && run.Staged && fn.Web != nil {
			upAt := time.Now()
			err = settle(s.loop.ctx, sb, run.FastCheck)
			ev.Watched = time.Since(upAt)
			if err != nil {
				s.terminate(b, sb) // which delivers its last output
				sb = nil
			}
		}
		if err == nil && run.Staged {
			ev.Warning = startWarning(sb, fn.MemoryMB)
		}
		if text := b.output.endStart(err != nil); err != nil {
			ev.Err, ev.Result = b.mask.text(err.Error()), text
			ev.Outcome, ev.Code = classifyStart(err)
		}
		running := s.loop.do(func() {
			if b.closed {
				s.loop.tasks.Go(func() { s.terminate(b, sb) })
				return
			}
			b.sb = sb
			b.oom.adjuster, _ = sb.(sandbox.OOMAdjuster)
			if m, ok := sb.(sandbox.Metered); ok && (fn.CallsPerSandbox() > 1 || fn.Web != nil) {
				b.load = &loadMeter{sb: m, report: func(share int, period time.Duration) {
					s.loop.post(nodeagent.Event{Kind: nodeagent.EvLoad, Sandbox: id, Share: share, Took: period})
				}}
			}
			s.step(ev)
		})
		if !running {
			s.terminate(b, sb)
		}
	})
}

// launch starts a sandbox and waits until it is up.
func (s *sandboxes) launch(run *wire.Run, b *box, out sandbox.Output) (sandbox.Sandbox, error) {
	fn, err := withSecrets(run)
	if err != nil {
		return nil, err
	}
	timeout := max(s.cfg.StartTimeout, fn.Timeout)
	late := fmt.Errorf("%w: the sandbox was not up within %v (start_timeout, or the function's timeout if longer)",
		api.ErrDeadline, timeout)
	if fn.IsModel() {
		ctx, cancel := context.WithTimeoutCause(s.loop.ctx, timeout, late)
		defer cancel()
		return s.server.Load(ctx, api.CanonicalModel(fn.Model))
	}
	rt, err := s.runtimeFor(s.loop.ctx, fn)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(s.loop.ctx, timeout, late)
	defer cancel()
	starter, ok := rt.(sandbox.LinkStarter)
	if !ok {
		return rt.Start(ctx, fn, s.files.artifactPath(fn.Artifact), out)
	}
	links := sandbox.Links{Store: s.stores.link(fn, out, &b.s3)}
	if b.caller != nil {
		links.Calls = b.caller
	}
	return starter.StartWith(ctx, fn, s.files.artifactPath(fn.Artifact), out, links)
}

// close closes a sandbox in the background, but not before a time. Call it on the loop.
func (s *sandboxes) close(id uint64, at time.Time) {
	if b := s.boxes[id]; b != nil {
		delete(s.boxes, id)
		b.closed = true
		if at.After(s.lastClose) {
			s.lastClose = at
		}
		exited := make(chan struct{})
		freesGPUNow := b.onGPU && !at.After(time.Now())
		if freesGPUNow {
			s.gpuExits = append(slices.DeleteFunc(s.gpuExits, isClosed), exited)
		}
		s.loop.tasks.Go(func() {
			defer close(exited)
			tasks.Sleep(s.loop.ctx, time.Until(at))
			s.terminate(b, b.sb)
		})
	}
}

// terminate closes b's sandbox, if there is one, and waits for it.
func (s *sandboxes) terminate(b *box, sb sandbox.Sandbox) {
	if sb == nil {
		return
	}
	if err := sb.Close(); err != nil {
		s.log.Warn("cannot close a sandbox", "err", err)
	}
	b.output.flush()
}
