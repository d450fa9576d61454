package noded

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/nodeagent"
	"github.com/rubato-faas/rubato/objectstore"
	"github.com/rubato-faas/rubato/sandbox"
)

// linkChunk is the largest read, in bytes, between two checks of the link's limit.
const linkChunk = 64 << 10

func (d *Daemon) carryOut(a *nodeagent.Action) {
	switch a.Kind {
	case nodeagent.ActPersistEpoch:
		if err := saveEpoch(filepath.Join(d.cfg.Dir, epochFile), a.Epoch); err != nil {
			// If the node continued, it could accept a lower epoch after a restart. So it stops.
			d.deps.Log.Error("epoch not persisted; the node stops", "node", d.cfg.Name, "err", err)
			d.failed = fmt.Errorf("noded persist epoch %v: %w", a.Epoch, err)
			d.cancel()
		}
	case nodeagent.ActFetch:
		key := a.Key // the loop reuses a
		d.task(func() { d.fetchObject(key) })
	case nodeagent.ActFetchArtifact:
		fn := a.Fn
		d.task(func() { d.fetchArtifact(fn) })
	case nodeagent.ActPrepare:
		fn := a.Fn
		d.task(func() { d.prepare(fn) })
	case nodeagent.ActStart:
		d.start(a.Sandbox, a.Fn)
	case nodeagent.ActExec:
		d.exec(a)
	case nodeagent.ActStop:
		if c := d.cancels[a.ID]; c != nil {
			if a.Outcome == api.OutcomeTimeout {
				c(api.ErrDeadline)
			} else {
				c(api.ErrCanceled)
			}
		}
	case nodeagent.ActClose:
		d.close(a.Sandbox)
	case nodeagent.ActDropObject:
		d.remove(d.objectPath(a.Key))
	case nodeagent.ActDropArtifact:
		digest := a.Digest
		for _, rt := range d.deps.Runtimes {
			rt.Forget(digest)
		}
		d.remove(d.artifactPath(digest))
		d.dropLayers(digest)
	case nodeagent.ActDeadline:
		d.deadline(a)
	case nodeagent.ActComplete:
		d.complete(a.Completion)
	case nodeagent.ActReport:
		d.send(wire.SubjectHeartbeat(d.cfg.Zone), d.heartbeat())
	}
}

func (d *Daemon) heartbeat() *wire.Heartbeat {
	hb := d.core.Heartbeat(time.Now())
	var iso []string
	for _, k := range []api.Runtime{api.RuntimeProcess, api.RuntimeWasm} {
		if rt := d.deps.Runtimes[k]; rt != nil {
			iso = append(iso, rt.Isolation())
		}
	}
	hb.Isolation = strings.Join(iso, ",")
	if d.deps.Checkup != nil {
		hb.Checkup = d.deps.Checkup()
	}
	return hb
}

func (d *Daemon) send(subject string, v any) {
	if h, ok := d.deps.Bus.(messaging.LocalBus); ok && h.PublishLocal(subject, v) { // to a scheduler of this process
		return
	}
	b, err := wire.Encode(v)
	if err == nil {
		err = d.deps.Bus.Publish(subject, b)
	}
	if err != nil && d.ctx.Err() == nil {
		d.deps.Log.Warn("cannot send a message", "node", d.cfg.Name, "subject", subject, "err", err)
	}
}

func (d *Daemon) complete(c *wire.Completion) {
	// This can be a refusal or a repeated completion of an earlier attempt. If the call still runs,
	// it keeps its deadline.
	if t := d.timers[c.ID]; t != nil && !d.core.Runs(c.ID) {
		t.Stop()
		delete(d.timers, c.ID)
	}
	d.send(wire.SubjectDone(d.cfg.Zone), c)
}

func (d *Daemon) deadline(a *nodeagent.Action) {
	id, gen := a.ID, a.Gen
	d.timers[id] = time.AfterFunc(time.Until(a.At), func() {
		d.post(nodeagent.Event{Kind: nodeagent.EvDeadline, ID: id, Gen: gen})
	})
}

// task runs f on a goroutine that Run waits for.
func (d *Daemon) task(f func()) {
	d.tasks.Add(1)
	go func() { defer d.tasks.Done(); f() }()
}

func (d *Daemon) remove(path string) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		d.deps.Log.Warn("cannot remove a file", "node", d.cfg.Name, "err", err)
	}
}

func hashName(key string) string {
	h := sha256.Sum256([]byte(key))
	return hex.EncodeToString(h[:])
}

func (d *Daemon) objectPath(key string) string {
	return filepath.Join(d.cfg.Dir, "objects", hashName(key))
}

func (d *Daemon) artifactPath(digest string) string {
	return filepath.Join(d.cfg.Dir, "artifacts", digest)
}

func (d *Daemon) fetchObject(key string) {
	o := api.Object{Key: key}
	tenant, name, digest, err := o.Split()
	from, stored := d.deps.Store, objectstore.ObjectKey(tenant, name)
	if o.Place() != "" {
		from, stored = d.deps.Results, objectstore.CopyKey(key)
	}
	if err == nil {
		err = d.download(from, stored, digest, d.objectPath(key), 0o444)
	}
	d.post(ended(nodeagent.Event{Kind: nodeagent.EvFetched, Key: key}, err))
}

func (d *Daemon) fetchArtifact(fn *api.Function) {
	key := objectstore.ArtifactKey(fn.Tenant, fn.Artifact)
	path := d.artifactPath(fn.Artifact)
	err := d.download(d.deps.Store, key, fn.Artifact, path, 0o555) // executable: the process runtime links it
	d.post(ended(nodeagent.Event{Kind: nodeagent.EvArtifact, Key: fn.Key(), Digest: fn.Artifact}, err))
}

// get opens a stored object. If the object is not found, get tries again: it may have been stored a moment ago,
// and the replica that answers may be behind. Without its input, the call would fail.
func get(ctx context.Context, store objectstore.Store, key string) (io.ReadCloser, objectstore.Info, error) {
	type opened struct {
		r    io.ReadCloser
		info objectstore.Info
	}
	o, err := backoff.Retry(ctx, func() (o opened, err error) {
		if o.r, o.info, err = store.Get(ctx, key); err != nil && !errors.Is(err, api.ErrNotFound) {
			err = backoff.Permanent(err)
		}
		return o, err
	}, backoff.WithMaxTries(findTries), backoff.WithBackOff(&backoff.ExponentialBackOff{
		InitialInterval: findPause, RandomizationFactor: .25, Multiplier: 3, MaxInterval: time.Second,
	}))
	return o.r, o.info, err
}

// Limits of the search for an object. The pauses are about 20, 60, 180 and 540 ms.
const (
	findPause = 20 * time.Millisecond
	findTries = 5
)

// download writes a stored object to path. Its digest must begin with the given one. The file appears only when it is
// complete.
func (d *Daemon) download(from objectstore.Store, key, digest, path string, mode os.FileMode) error {
	ctx, cancel := context.WithTimeout(d.ctx, d.cfg.FetchTimeout)
	defer cancel()
	r, info, err := get(ctx, from, key)
	if err != nil {
		return err
	}
	defer r.Close()
	if !strings.HasPrefix(info.Digest, digest) {
		return fmt.Errorf("%w: %s was replaced: its digest is %s, not %s", api.ErrNotFound, key, info.Digest, digest)
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".fetch-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // does nothing after the rename
	_, err = io.Copy(f, &limited{ctx: ctx, r: r, link: d.link})
	if err = errors.Join(err, f.Chmod(mode), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// limited reads no faster than the node's link allows. All fetches of the node share this limit.
type limited struct {
	ctx  context.Context
	r    io.Reader
	link *rate.Limiter
}

func (l *limited) Read(p []byte) (int, error) {
	if len(p) > linkChunk {
		p = p[:linkChunk]
	}
	n, err := l.r.Read(p)
	if n > 0 && l.link != nil {
		if werr := l.link.WaitN(l.ctx, n); werr != nil {
			return n, werr
		}
	}
	return n, err
}

func (d *Daemon) runtime(fn *api.Function) (sandbox.Runtime, error) {
	if rt := d.deps.Runtimes[fn.Runtime]; rt != nil {
		return rt, nil
	}
	return nil, fmt.Errorf("%w: runtime %q is not installed on this node", api.ErrUnavailable, fn.Runtime)
}

func (d *Daemon) prepare(fn *api.Function) {
	rt, err := d.runtime(fn)
	if err == nil {
		err = d.fetchLayers(fn)
	}
	if err == nil {
		err = rt.Prepare(d.ctx, fn, d.artifactPath(fn.Artifact))
	}
	d.post(ended(nodeagent.Event{Kind: nodeagent.EvPrepared, Key: fn.Key(), Digest: fn.Artifact}, err))
}

// start starts a sandbox in the background. The box exists at once, so that the sandbox can be closed meanwhile.
func (d *Daemon) start(id uint64, fn *api.Function) {
	b := &box{arn: sandbox.ARN(fn.Tenant, fn.Name)}
	d.boxes[id] = b
	d.task(func() {
		rt, err := d.runtime(fn)
		if err == nil {
			err = d.fetchLayers(fn)
		}
		var sb sandbox.Sandbox
		if err == nil {
			within := max(d.cfg.StartTimeout, fn.Timeout)
			ctx, cancel := context.WithTimeoutCause(d.ctx, within,
				fmt.Errorf("%w: the sandbox was not up within %v (start_timeout, or the function's timeout if longer)",
					api.ErrDeadline, within))
			sb, err = rt.Start(ctx, fn, d.artifactPath(fn.Artifact), func(text []byte) {
				d.logs.print(fn.ID(), d.cfg.Name, printer{id, b.called.Load()}, time.Now(), text)
			})
			cancel()
		}
		ev := nodeagent.Event{Kind: nodeagent.EvStarted, Sandbox: id, Err: text(err)}
		if err != nil {
			ev.Outcome, ev.Code = unstarted(err)
		}
		select {
		case d.view <- func(*nodeagent.Node) { d.up(b, sb, ev) }:
		case <-d.ctx.Done():
			if sb != nil {
				d.closeBox(sb)
			}
		}
	})
}

// up handles the end of a start. Call it on the loop.
func (d *Daemon) up(b *box, sb sandbox.Sandbox, ev nodeagent.Event) {
	if b.closed && sb != nil {
		d.task(func() { d.closeBox(sb) })
		sb = nil
	}
	b.sb = sb
	if !b.closed {
		d.step(ev)
	}
}

func (d *Daemon) close(id uint64) {
	b := d.boxes[id]
	if b == nil {
		return
	}
	delete(d.boxes, id)
	b.closed = true
	if sb := b.sb; sb != nil {
		d.task(func() { d.closeBox(sb) })
	}
}

// exec runs one call in its sandbox, in the background.
func (d *Daemon) exec(a *nodeagent.Action) {
	b := d.boxes[a.Sandbox]
	if b == nil || b.sb == nil {
		ev := nodeagent.Event{
			Kind: nodeagent.EvExecuted, ID: a.ID, Sandbox: a.Sandbox, Outcome: api.OutcomeInternal,
			Code: api.CodeInternal, Err: "the sandbox no longer exists", Broken: true,
		}
		d.task(func() { d.post(ev) })
		return
	}
	ctx, cancel := context.WithCancelCause(d.ctx)
	d.cancels[a.ID] = cancel
	id, sbID, m, until, last := a.ID, a.Sandbox, a.Run, a.At, b.rest
	d.task(func() {
		defer cancel(nil)
		b.begin(d.unheard)
		defer b.end()
		ev, begun := last.over(ctx)
		var more sandbox.Stream
		if begun {
			ev, more = d.invoke(ctx, m, b, until)
		}
		ev.ID, ev.Sandbox = id, sbID
		next := last
		if r, ok := b.sb.(sandbox.ReadyNotifier); ok && begun && !ev.Broken {
			next = &rest{r.Ready(), make(chan struct{})}
		}
		var pulls chan pull
		if more != nil {
			pulls = d.streams.open(id) // before anybody hears of it
			defer d.streams.close(id)
		}
		select {
		case d.view <- func(*nodeagent.Node) {
			delete(d.cancels, id)
			b.rest = next
			if d.step(ev); more != nil {
				d.step(nodeagent.Event{Kind: nodeagent.EvWorking, Sandbox: sbID, Run: m})
			}
		}:
		case <-d.ctx.Done():
			if more != nil {
				d.unheard(more.Close())
			}
			return
		}
		if more != nil {
			d.serve(more, pulls, within(&m.Fn))
			d.View(func(*nodeagent.Node) { d.rested(sbID, m) })
		}
		if begun && !ev.Broken {
			d.measure(sbID, b, ev.Took)
		}
		if next != last {
			d.watch(sbID, m, next)
		}
	})
}

// rested tells the core that a function has finished its work on m. Call it on the loop.
func (d *Daemon) rested(id uint64, m *wire.Run) {
	d.step(nodeagent.Event{Kind: nodeagent.EvReady, Sandbox: id, ID: m.Call.ID})
}

// over waits until the sandbox can accept a call, but not longer than restWithin after its last answer.
// If it returns false, the call goes back to the core with ev.
func (r *rest) over(ctx context.Context) (ev nodeagent.Event, ok bool) {
	if r == nil {
		return ev, true
	}
	ev = nodeagent.Event{
		Kind: nodeagent.EvExecuted, Outcome: api.OutcomeInternal, Code: api.CodeUnavailable,
		Err: "the function still works on the call before", NotDelivered: true,
	}
	select {
	case <-r.done:
		return ev, true
	default:
	}
	select {
	case <-r.done:
		return ev, true
	case <-r.late:
	case <-ctx.Done(): // the core knows the reason
	}
	return ev, false
}

// watch tells the core if a function still works restWithin after its answer to m, and when it is ready again.
func (d *Daemon) watch(id uint64, m *wire.Run, r *rest) {
	t := time.NewTimer(restWithin)
	defer t.Stop()
	select {
	case <-r.done:
		return
	case <-t.C:
	case <-d.ctx.Done():
		return
	}
	d.View(func(*nodeagent.Node) { d.step(nodeagent.Event{Kind: nodeagent.EvWorking, Sandbox: id, Run: m}) })
	close(r.late)
	select {
	case <-r.done:
		d.View(func(*nodeagent.Node) { d.rested(id, m) })
	case <-d.ctx.Done():
	}
}

// invoke runs a call. If its answer goes on, rest is what follows.
func (d *Daemon) invoke(ctx context.Context, m *wire.Run, b *box, until time.Time) (ev nodeagent.Event,
	rest sandbox.Stream) {
	ev.Kind = nodeagent.EvExecuted
	call := sandbox.Call{
		ID: m.Call.ID, Payload: m.Call.Payload, Deadline: until,
		Trace: m.Call.Trace, ARN: b.arn, Context: m.Call.Context,
		Streams: m.Call.Streams,
	}
	if q := m.Call.Qualifier; q != "" { // functions find their alias there
		call.ARN += ":" + q
	}
	for i := range m.Call.Inputs {
		key := m.Call.Inputs[i].Key
		call.Inputs = append(call.Inputs, sandbox.Input{Name: inputName(i, key), Path: d.objectPath(key)})
	}
	began := time.Now()
	if m.Call.PayRef != "" {
		body, err := d.body(ctx, &m.Call)
		if err != nil {
			ev = ended(ev, err)
			ev.Err = "payload: " + ev.Err
			return ev, nil
		}
		call.Payload = body
		ev.Body = time.Since(began)
	}
	b.called.Store(began.UnixNano())
	res, err := b.sb.Invoke(ctx, &call)
	ev.Took = time.Since(began)
	if res != nil && len(res.Logs) > 0 {
		d.logs.add(m.Fn.ID(), began, wire.LogLine{ID: m.Call.ID, Node: d.cfg.Name, Text: string(res.Logs)})
	}
	switch {
	case err != nil:
		ev.Outcome, ev.Code = classify(err)
		ev.Err, ev.Broken, ev.NotDelivered = err.Error(), !sandbox.IsRecoverable(err), errors.Is(err, sandbox.ErrNotDelivered)
		if res != nil {
			ev.Result = res.FunctionError
		}
		return ev, nil
	case res.FunctionError != nil:
		ev.Outcome, ev.Code, ev.Err = api.OutcomeFunctionError, api.CodeFunction, "the function returned an error"
		ev.Result = res.FunctionError
	case res.Rest != nil:
		ev.Result, ev.Streams = res.Payload, true
		return ev, res.Rest
	default:
		ev.Result = res.Payload
	}
	if len(ev.Result) > api.MaxPayloadBytes {
		ev.Outcome, ev.Code, ev.Result = api.OutcomeFunctionError, api.CodeTooLarge, nil
		ev.Err = fmt.Sprintf("the function's result is above the limit of %d bytes", api.MaxPayloadBytes)
	}
	if len(ev.Result) > api.InlineBytes {
		// Each execution has its own key: a second one must not replace a result that is already recorded.
		ev.Ref = objectstore.BodyKey(m.Call.Tenant, m.Call.ID+"/result-"+rand.Text())
		if _, err := d.deps.Results.Put(ctx, ev.Ref, strings.NewReader(string(ev.Result))); err != nil {
			ev.Outcome, ev.Code, ev.Ref = api.OutcomeInternal, api.CodeUnavailable, ""
			ev.Err = "result not stored: " + err.Error()
		}
		ev.Result = nil
	}
	return ev, nil
}

// inputName returns the file name that the function sees: a number for the order, and the last part of the key.
func inputName(i int, key string) string {
	name, _, _ := strings.Cut(filepath.Base(key), "@")
	_, name = api.SplitPlace(name)
	return fmt.Sprintf("%02d-%.*s", i, maxInputName, name)
}

// maxInputName limits the characters of the key in the name, since file systems limit names to 255 bytes.
const maxInputName = 60

// body reads a payload that was too large for a message.
func (d *Daemon) body(ctx context.Context, inv *api.Invocation) ([]byte, error) {
	store, key := d.deps.Results, inv.PayRef
	if inv.Async && inv.PayPlace == "" {
		store = d.deps.Store
	}
	r, info, err := get(ctx, store, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if info.Bytes > api.MaxPayloadBytes {
		return nil, fmt.Errorf("%w: %d bytes", api.ErrTooLarge, info.Bytes)
	}
	return io.ReadAll(&limited{ctx: ctx, r: r, link: d.link})
}

// classify returns how a call ends after an error. Faults of the function come first, whatever else the error wraps:
// they are the same on every node, while faults of the node are tried again elsewhere.
func classify(err error) (api.Outcome, api.Code) {
	switch {
	case errors.Is(err, sandbox.ErrCrashed):
		return api.OutcomeCrash, api.CodeFunction
	case errors.Is(err, api.ErrTooLarge):
		return api.OutcomeFunctionError, api.CodeTooLarge
	case errors.Is(err, api.ErrFunction), errors.Is(err, api.ErrInvalid):
		return api.OutcomeFunctionError, api.CodeFunction
	case errors.Is(err, api.ErrDeadline):
		return api.OutcomeTimeout, api.CodeDeadline
	case errors.Is(err, api.ErrCanceled):
		return api.OutcomeCanceled, api.CodeCanceled
	}
	return api.OutcomeInternal, api.CodeOf(err)
}

// unstarted returns how a call ends if its sandbox did not start. If the node is the cause (no disk space,
// no process), nothing ran, and another node may succeed.
func unstarted(err error) (api.Outcome, api.Code) {
	o, code := classify(err)
	switch code {
	case api.CodeInternal:
		code = api.CodeUnavailable
	case api.CodeNotFound: // a layer was deleted
		o = api.OutcomeFunctionError
	}
	return o, code
}

// ended adds to ev how an input, an artifact, its preparation or a payload was obtained.
// If the thing itself is wrong (deleted, replaced, not a program), every node would find the same,
// and the node is not the cause.
func ended(ev nodeagent.Event, err error) nodeagent.Event {
	if err == nil {
		return ev
	}
	ev.Err = err.Error()
	switch o, code := classify(err); {
	case o == api.OutcomeCrash, o == api.OutcomeFunctionError:
		ev.Outcome, ev.Code = o, code
	case errors.Is(err, api.ErrNotFound):
		ev.Outcome, ev.Code = api.OutcomeFunctionError, api.CodeNotFound
	default:
		ev.Outcome, ev.Code = api.OutcomeInternal, api.CodeUnavailable
	}
	return ev
}

func text(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
