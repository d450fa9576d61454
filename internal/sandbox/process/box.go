package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/netns"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/runtimeapi"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

const (
	// apiPort is the port of the Runtime API in a private network.
	apiPort = 9001
	// otherAPIPort replaces it for web servers, which may listen on any other port, and if an S3 store has it.
	otherAPIPort = 61000
	// killTimeout is how long Invoke waits for a process that it stops; package sandbox allows 200 ms. SIGKILL follows
	// SIGTERM after two thirds of it. Close waits without a limit, since a killed process always exits.
	killTimeout = 150 * time.Millisecond
)

// box is one sandbox: a process, its Runtime API and its directory.
type box struct {
	rt       *Runtime
	fn       *api.Function
	prog     *program
	dir      string
	mounts   []prepare.Mount // the function's own mounts if it is isolated; otherwise nil
	user     int             // see isolation.newUser
	port     int             // of a web server
	env      []string        // with which the process was started
	callsURL string          // see handleCalls
	s3       storeAccess
	inputs   *stage.InputDir
	listener runtimeapi.Listener // a *netns.Network if the network is private
	server   *runtimeapi.Server
	out      *output
	group    *group
	quota    *quota
	meter    meter

	broken         atomic.Bool
	excessReported bool // see reportExcess; only the watcher uses this

	closing  sync.Once
	closeErr error
}

var (
	_ sandbox.Sandbox       = (*box)(nil)
	_ sandbox.ReadyNotifier = (*box)(nil)
	_ sandbox.Metered       = (*box)(nil)
	_ sandbox.OOMAdjuster   = (*box)(nil)
)

func newBox(r *Runtime, fn *api.Function, p *program, s3 storeAccess) (*box, error) {
	b := &box{rt: r, fn: fn, prog: p, s3: s3, dir: filepath.Join(r.runDir(), strconv.FormatUint(r.serial.Add(1), 10))}
	var err error
	if b.inputs, err = stage.NewInputDir(filepath.Join(b.dir, "inputs")); err != nil {
		return nil, err
	}
	if err = os.Mkdir(b.tmp(), 0o755); err == nil && b.unassigned() {
		p.Root = filepath.Join(b.dir, "task")
		err = os.Mkdir(p.Root, 0o755)
	}
	if err == nil {
		err = errors.Join(b.isolate(), b.mountTrust(), b.mountResolvConf())
	}
	if err == nil {
		err = b.listen()
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(b.dir))
	}
	b.server = runtimeapi.Serve(b.listener, fn, api.MaxPayloadBytes)
	b.quota = r.newQuota(fn)
	return b, nil
}

// listen makes the listener of the Runtime API, in a private network or on the node's loopback, and chooses the port of
// a web server. A web server gets a Runtime API too, which it uses only for handleCalls.
func (b *box) listen() (err error) {
	switch private, web := b.rt.isolation.network(b.fn) != api.NetworkHost, b.fn.Web; {
	case private && web != nil:
		b.port, b.listener = cmp.Or(web.Port, webPort), netns.New(otherAPIPort, b.s3.proxy)
		return nil
	case private && b.s3.proxy.LoopbackPort() == apiPort:
		b.listener = netns.New(otherAPIPort, b.s3.proxy)
		return nil
	case private:
		b.listener = netns.New(apiPort, b.s3.proxy)
		return nil
	case web != nil:
		if b.port, err = hostPort(web); err != nil {
			return err
		}
	}
	b.listener, err = runtimeapi.Listen(b.user)
	return err
}

// handleCalls gives the function a URL for calls of other functions, unless h is nil. Call it before run or assign.
func (b *box) handleCalls(h http.Handler) {
	if h != nil {
		b.callsURL = b.server.HandleNested(h)
	}
}

// run starts the process in a new process group. If the node dies, the process is killed.
func (b *box) run(ctx context.Context, out sandbox.Output) error {
	env, err := b.environment()
	if err != nil {
		return err
	}
	b.env = env
	var w *os.File
	if b.out, w, err = newOutput(out); err != nil {
		return err
	}
	b.out.tail.Private = len(b.fn.Secrets) > 0
	for {
		cmd := &exec.Cmd{
			Path: b.prog.path, Args: b.prog.args, Env: env, Dir: b.root(), Stdout: w, Stderr: w,
			SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
		}
		first, err := b.launch(cmd)
		if err == nil {
			b.group = newGroup(cmd, first, b.out.done, b.server.MarkExited)
			return w.Close()
		}
		// Another fork in the node can have inherited the file descriptor that wrote the file, until its own exec.
		if !errors.Is(err, syscall.ETXTBSY) || ctx.Err() != nil {
			return errors.Join(execError(err, b.prog.file()), w.Close())
		}
		time.Sleep(time.Millisecond)
	}
}

// mustPoll explains what is missing in a program that was not written as a function.
const mustPoll = "it must poll the Lambda Runtime API at AWS_LAMBDA_RUNTIME_API, see docs/reference/sandbox.md"

// awaitPoll waits until the process polls for its first call.
func (b *box) awaitPoll(ctx context.Context) error {
	select {
	case <-b.server.Ready():
	case doc := <-b.server.InitErrors:
		return fmt.Errorf("%w: %s", sandbox.ErrCrashed, runtimeapi.ErrorText(doc))
	case <-ctx.Done():
		return b.startTimeout(ctx, "the function has not asked for a call: "+mustPoll)
	}
	select {
	case <-b.group.exited:
		return b.earlyExit(ctx)
	default:
		return nil
	}
}

// startTimeout returns the error of a start whose ctx is done. If it timed out, it adds a hint and the log.
func (b *box) startTimeout(ctx context.Context, hint string) error {
	err := sandbox.StopError(ctx)
	if errors.Is(err, api.ErrDeadline) {
		return fmt.Errorf("%w: %s%s", err, hint, b.out.excerpt())
	}
	return err
}

// earlyExit returns the error of a process that exited before it polled for a call, with a hint for its author.
func (b *box) earlyExit(ctx context.Context) error {
	if b.server.Drain(ctx); len(b.server.InitErrors) > 0 { // it reported the reason
		return fmt.Errorf("%w: %s", sandbox.ErrCrashed, runtimeapi.ErrorText(<-b.server.InitErrors))
	}
	why := diagnose(b.prog.file())
	if why == "" && b.group.status == 0 {
		why = "it exited before it asked for a call: " + mustPoll
	}
	if why != "" {
		return fmt.Errorf("%w: %s", b.crashError(), why)
	}
	return b.crashError()
}

// root returns the directory where the process starts.
func (b *box) root() string {
	if b.prog.Image != nil {
		return cmp.Or(b.prog.Image.WorkingDir, "/")
	}
	return cmp.Or(b.prog.Root, b.home())
}

// home is the directory where the process may write.
func (b *box) home() string {
	if b.mounts != nil {
		return b.tmp()
	}
	return b.dir
}

func (b *box) tmp() string { return filepath.Join(b.dir, "tmp") }

// Ready returns a channel that is closed when the process polls for its next call, or has exited.
func (b *box) Ready() <-chan struct{} { return b.server.Ready() }

// Invoke gives the call to the process, and waits for its result, its exit, or ctx's cancellation.
func (b *box) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if b.broken.Load() {
		return nil, sandbox.ErrBroken
	}
	res := &sandbox.Result{}
	err := b.quota.attribute(b.invoke(ctx, c, res), res)
	b.out.setInCall(false, nil)
	if res.Rest != nil { // the function still needs its inputs
		return res, nil
	}
	if err = errors.Join(err, b.inputs.Clear()); err != nil {
		b.broken.Store(true)
		return res, err
	}
	return res, nil
}

func (b *box) invoke(ctx context.Context, c *sandbox.Call, res *sandbox.Result) error {
	if err := stage.CheckPayload(c); err != nil {
		return err
	}
	select {
	case <-b.server.Ready():
	case <-ctx.Done():
		return b.abort(ctx)
	}
	if b.group.hasExited() { // its last poll can still look open
		<-b.group.exited
		return notDelivered(b.crashError())
	}
	if err := errors.Join(b.inputs.Clear(), b.inputs.Place(c.Inputs)); err != nil {
		return err
	}
	inv, err := runtimeapi.NewInvocation(c, b.fn, b.sandboxPath(b.inputs.Dir()))
	if err != nil {
		return err
	}
	b.out.setInCall(true, c.Log) // what was printed since the last call belongs to no call
	b.server.MarkBusy()
	select {
	case b.server.Invocations <- inv:
	case <-b.group.exited:
		return notDelivered(b.crashError())
	case <-ctx.Done():
		return b.abort(ctx)
	}
	return b.await(ctx, inv, res)
}

// await waits for the result. One that has arrived counts, whatever else happened. A function that has returned an
// error may exit afterwards, as aws-lambda-go does after a panic. The next call notices that.
func (b *box) await(ctx context.Context, inv *runtimeapi.Invocation, res *sandbox.Result) error {
	select {
	case o := <-inv.Done:
		if errors.Is(o.Err, sandbox.ErrCrashed) {
			return b.crashErrorOr(o.Err)
		}
		*res = o.Result
		return o.Err
	case <-b.group.exited:
		b.server.Drain(ctx)
	case <-ctx.Done():
	}
	select {
	case o := <-inv.Done:
		if !errors.Is(o.Err, sandbox.ErrCrashed) {
			*res = o.Result
			return o.Err
		}
	default:
	}
	if ctx.Err() != nil {
		return b.abort(ctx)
	}
	return b.crashError()
}

// crashErrorOr explains a broken connection. Most likely the process has exited, and its status tells more than err.
func (b *box) crashErrorOr(err error) error {
	select {
	case <-b.group.exited:
		return b.crashError()
	case <-time.After(killTimeout):
		return err
	}
}

// notDelivered marks the crash of a process that had not received the call.
func notDelivered(err error) error {
	if errors.Is(err, sandbox.ErrCrashed) {
		return fmt.Errorf("%w: %w", sandbox.ErrNotDelivered, err)
	}
	return err
}

// abort stops the process because ctx is done, and returns the reason. It must return within the 200 ms of
// Sandbox.Invoke.
func (b *box) abort(ctx context.Context) error {
	b.broken.Store(true)
	b.group.stop(b.prog.stopSignal(), killTimeout*2/3)
	select {
	case <-b.group.exited:
	case <-time.After(killTimeout / 3):
	}
	return sandbox.StopError(ctx)
}

// crashError describes how the process exited. Call it only after exited is closed.
func (b *box) crashError() error {
	if b.broken.Load() {
		return sandbox.ErrClosed
	}
	return fmt.Errorf("%w: %s%s", sandbox.ErrCrashed, b.group.outcome(), b.out.excerpt())
}

// grace is the time between SIGTERM and SIGKILL.
func (b *box) grace() time.Duration {
	if b.fn.Web != nil {
		return max(b.rt.cfg.StopGrace, serverGrace)
	}
	return b.rt.cfg.StopGrace
}

// Close terminates the process group, kills what is left after the grace period,
// and removes the sandbox's directory.
func (b *box) Close() error {
	b.closing.Do(func() {
		b.broken.Store(true)
		b.rt.cpu.setIdle(b, false) // with the least weight, it could take long to exit
		var errs []error
		if b.group != nil {
			b.group.stop(b.prog.stopSignal(), b.grace())
			<-b.group.exited
		}
		b.rt.watcher.remove(b)
		b.rt.cpu.remove(b)
		errs = append(errs, b.quota.close())
		if b.out != nil {
			errs = append(errs, b.out.close())
		}
		errs = append(errs, b.server.Close(), stage.Remove(b.dir))
		b.rt.store.Release(&b.prog.Files)
		if b.closeErr = errors.Join(errs...); b.closeErr != nil {
			b.closeErr = fmt.Errorf("process close %s: %w", b.fn.Key(), b.closeErr)
		}
	})
	return b.closeErr
}
