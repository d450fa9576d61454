package process

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox"
	"github.com/rubato-faas/rubato/sandbox/internal/prepare"
	"github.com/rubato-faas/rubato/sandbox/internal/stage"
)

// box is one sandbox: a process, its Runtime API and its folder.
type box struct {
	rt     *Runtime
	fn     *api.Function
	prog   *program
	dir    string
	mounts []prepare.Mount // what is the function's own, if it is isolated; otherwise nil
	user   int             // see isolation.newUser
	port   int             // of a web server
	inputs *stage.Folder
	lambda *lambda
	out    *output
	group  *group
	quota  *quota
	meter  meter

	broken atomic.Bool
	greedy bool // the function's log says that it uses too much memory; only the watcher uses this

	closing  sync.Once
	closeErr error
}

var (
	_ sandbox.Sandbox       = (*box)(nil)
	_ sandbox.ReadyNotifier = (*box)(nil)
	_ sandbox.Metered       = (*box)(nil)
	_ sandbox.OOMAdjuster   = (*box)(nil)
)

func newBox(r *Runtime, fn *api.Function, p *program) (*box, error) {
	b := &box{rt: r, fn: fn, prog: p, dir: r.newDir()}
	var err error
	if b.inputs, err = stage.NewFolder(filepath.Join(b.dir, "inputs")); err != nil {
		return nil, err
	}
	if err = os.Mkdir(b.tmp(), 0o755); err == nil && b.isSpare() {
		p.root = filepath.Join(b.dir, "task")
		err = os.Mkdir(p.root, 0o755)
	}
	if err == nil {
		err = b.isolate()
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(b.dir))
	}
	if err = b.connect(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(b.dir))
	}
	b.quota = r.newQuota(fn)
	return b, nil
}

// connect makes the Runtime API, in a network of the sandbox's own or on the node's loopback. A web server has it, too,
// but does not know it. Its own port is free in its own network, since the Runtime API takes another one then.
func (b *box) connect() (err error) {
	web := b.fn.Web
	if b.rt.isolation.network(b.fn) != api.NetworkHost {
		n := newInner(innerPort, 1)
		if web != nil {
			b.port, n = cmp.Or(web.Port, webPort), newInner(spareInnerPort, b.fn.CallsPerSandbox())
		}
		b.lambda = serveLambda(b.fn, b.rt.cfg.MaxResponseBytes, n)
		return nil
	}
	if web != nil {
		if b.port, err = freePort(b.fn); err != nil {
			return err
		}
	}
	b.lambda, err = newLambda(b.fn, b.rt.cfg.MaxResponseBytes, b.user)
	return err
}

// start starts the process and waits until it asks for its first call.
func (b *box) start(ctx context.Context, out sandbox.Output) error {
	env, err := b.environment()
	if err != nil {
		return err
	}
	if err := b.run(ctx, env, out); err != nil {
		return err
	}
	b.rt.watcher.add(b)
	return b.ready(ctx)
}

// ready waits until the process asks for its first call.
func (b *box) ready(ctx context.Context) error {
	select {
	case <-b.lambda.resting():
	case doc := <-b.lambda.failed:
		return fmt.Errorf("%w: %s", sandbox.ErrCrashed, told(doc))
	case <-ctx.Done():
		err := sandbox.StopError(ctx)
		if errors.Is(err, api.ErrDeadline) {
			err = fmt.Errorf("%w: the function has not asked for a call: %s%s", err, mustPoll, b.out.lastWords())
		}
		return err
	}
	select {
	case <-b.group.exited:
		b.lambda.settle(ctx)
		select {
		case doc := <-b.lambda.failed: // it reported the reason before it ended
			return fmt.Errorf("%w: %s", sandbox.ErrCrashed, told(doc))
		default:
			return b.stillborn()
		}
	default:
		return nil
	}
}

// told returns the error of an error document, without its stack: the function's log has that.
func told(doc []byte) string {
	var e struct{ ErrorType, ErrorMessage string }
	if json.Unmarshal(doc, &e) != nil || e.ErrorMessage == "" {
		return string(doc)
	}
	return strings.TrimPrefix(e.ErrorType+": "+e.ErrorMessage, ": ")
}

// mustPoll explains what is missing in a program that was not written as a function.
const mustPoll = "it must poll the Lambda Runtime API at AWS_LAMBDA_RUNTIME_API, see docs/functions.md"

// stillborn returns the error of a process that ended before it asked for a call, with a hint for its author.
func (b *box) stillborn() error {
	why := unfit(b.prog.file())
	if why == "" && b.group.cmd.ProcessState.Success() {
		why = "it ended before it asked for a call: " + mustPoll
	}
	if why != "" {
		return fmt.Errorf("%w: %s", b.crashError(), why)
	}
	return b.crashError()
}

// run starts the process in a process group of its own. If this program dies, the process is killed.
func (b *box) run(ctx context.Context, env []string, hear sandbox.Output) error {
	out, w, err := newOutput(hear)
	if err != nil {
		return err
	}
	b.out = out
	var cmd *exec.Cmd
	for {
		cmd = &exec.Cmd{
			Path: b.prog.path, Args: b.prog.args, Env: env, Dir: b.root(), Stdout: w, Stderr: w,
			SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
		}
		err = b.launch(cmd)
		if !isTextBusy(err) || ctx.Err() != nil {
			break
		}
		if err := pause(ctx, time.Millisecond); err != nil {
			break
		}
	}
	if err != nil {
		return errors.Join(notStarted(err, b.prog.file()), w.Close())
	}
	b.group = watched(cmd, b.mounts != nil, out.done, b.lambda.end)
	return w.Close()
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return sandbox.StopError(ctx)
	}
}

// root returns the folder where the process starts.
func (b *box) root() string {
	if b.prog.image != nil {
		return cmp.Or(b.prog.image.WorkingDir, "/")
	}
	return cmp.Or(b.prog.root, b.home())
}

// home is the folder where the process may write.
func (b *box) home() string {
	if b.mounts != nil {
		return b.tmp()
	}
	return b.dir
}

func (b *box) tmp() string { return filepath.Join(b.dir, "tmp") }

// environment returns all environment variables of the process.
func (b *box) environment() ([]string, error) {
	if err := api.CheckEnv(b.fn.Env); err != nil {
		return nil, err
	}
	// If a name appears twice, the later entry counts. So functions can replace these.
	env := []string{
		"PATH=/usr/local/bin:/usr/bin:/bin", "LANG=C.UTF-8", "HOME=" + b.seen(b.home()), "TMPDIR=" + b.seen(b.tmp()),
		"PYTHONUNBUFFERED=1", // otherwise Python keeps printed text until the end
		"AWS_LAMBDA_LOG_GROUP_NAME=/aws/lambda/" + b.fn.Name,
		fmt.Sprintf("AWS_LAMBDA_LOG_STREAM_NAME=[%d]%s", b.fn.Version, filepath.Base(b.dir)),
	}
	if b.prog.image != nil {
		env = b.prog.image.environment()
	}
	// Clients of AWS want a region, some in one variable and some in the other. The last one here is that of sandbox.ARN.
	region := cmp.Or(b.fn.Env["AWS_REGION"], b.fn.Env["AWS_DEFAULT_REGION"], "us-east-1")
	env = append(env, "AWS_REGION="+region, "AWS_DEFAULT_REGION="+region)
	if b.prog.root != "" {
		env = append(env, "TZ=UTC")
	}
	if b.fn.HoldMemory {
		env = append(env, goLimit(b.fn))
	}
	for _, k := range slices.Sorted(maps.Keys(b.fn.Env)) {
		env = append(env, k+"="+b.fn.Env[k])
	}
	if b.mounts != nil && b.fn.Interpreter != "" {
		env = append(env, "RUBATO_CACHE="+cacheDir, "NODE_COMPILE_CACHE="+cacheDir)
		if b.fn.Web != nil && b.fn.Web.Command != "" {
			env = append(env, "PYTHONPYCACHEPREFIX="+cacheDir)
		}
	}
	env = extend(env, b.paths())
	if b.prog.opt != "" {
		env = append(env, "RUBATO_OPT="+b.seen(b.prog.opt))
	}
	if b.fn.Web != nil {
		return append(env, b.webEnvironment()...), nil
	}
	if calls := b.fn.CallsPerSandbox(); calls > 1 {
		env = append(env, "AWS_LAMBDA_MAX_CONCURRENCY="+strconv.Itoa(calls))
	}
	// Functions cannot replace these (api.CheckReservedEnv).
	return append(env,
		"LAMBDA_TASK_ROOT="+b.seen(b.root()), "_HANDLER="+cmp.Or(b.fn.Handler, b.fn.Name),
		"AWS_LAMBDA_RUNTIME_API="+b.lambda.addr(),
		"AWS_LAMBDA_FUNCTION_NAME="+b.fn.Name,
		"AWS_LAMBDA_FUNCTION_VERSION="+strconv.FormatUint(b.fn.Version, 10),
		"AWS_LAMBDA_FUNCTION_MEMORY_SIZE="+strconv.Itoa(b.fn.MemoryMB),
		"RUBATO_INPUTS="+b.seen(b.inputs.Dir())), nil
}

// Ready returns a channel that is closed when the process asks for its next call, or has ended.
func (b *box) Ready() <-chan struct{} { return b.lambda.resting() }

// Invoke gives the call to the process, and waits for its answer, its end, or the end of ctx.
// If the call fails, the result still has its logs.
func (b *box) Invoke(ctx context.Context, c *sandbox.Call) (*sandbox.Result, error) {
	if b.broken.Load() {
		return nil, sandbox.ErrBroken
	}
	res := &sandbox.Result{}
	err := b.quota.blame(b.invoke(ctx, c, res), res)
	res.Logs = b.out.turn(false)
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
	if len(c.Payload) > api.MaxPayloadBytes {
		return fmt.Errorf("%w: payload of %d bytes, limit %d", api.ErrTooLarge, len(c.Payload), api.MaxPayloadBytes)
	}
	select {
	case <-b.lambda.resting():
	case <-ctx.Done():
		return b.abort(ctx)
	}
	if b.group.ended() { // its last request for a call can still look open
		<-b.group.exited
		return notDelivered(b.crashError())
	}
	if err := errors.Join(b.inputs.Clear(), b.inputs.Place(c.Inputs)); err != nil {
		return err
	}
	inv, err := newInvocation(c, b.fn, b.seen(b.inputs.Dir()))
	if err != nil {
		return err
	}
	b.out.turn(true) // what was printed since the last call belongs to no call
	b.lambda.begin()
	select {
	case b.lambda.work <- inv:
	case <-b.group.exited:
		return notDelivered(b.crashError())
	case <-ctx.Done():
		return b.abort(ctx)
	}
	return b.await(ctx, inv, res)
}

// await waits for the answer. An answer that has arrived counts, whatever else happened.
func (b *box) await(ctx context.Context, inv *invocation, res *sandbox.Result) error {
	select {
	case a := <-inv.answers:
		if !errors.Is(a.err, sandbox.ErrCrashed) {
			return a.result(res)
		}
		select { // the answer was cut off: most likely the process has ended, and its exit tells more
		case <-b.group.exited:
			return b.crashError()
		case <-time.After(b.rt.cfg.KillWait):
			return a.err
		}
	case <-b.group.exited:
		b.lambda.settle(ctx)
	case <-ctx.Done():
	}
	select {
	case a := <-inv.answers:
		if !errors.Is(a.err, sandbox.ErrCrashed) {
			return a.result(res)
		}
	default:
	}
	if ctx.Err() != nil {
		return b.abort(ctx)
	}
	return b.crashError()
}

// result copies the answer into res. A function that has returned an error may end afterwards, as aws-lambda-go does
// after a panic. The next call notices that.
func (a answer) result(res *sandbox.Result) error {
	res.Payload, res.Rest, res.FunctionError = a.payload, a.rest, a.doc
	return a.err
}

// notDelivered marks the crash of a process that had not received the call.
func notDelivered(err error) error {
	if errors.Is(err, sandbox.ErrCrashed) {
		return fmt.Errorf("%w: %w", sandbox.ErrNotDelivered, err)
	}
	return err
}

// abort stops the process because ctx has ended, and returns the reason. It must return within the 200 ms of
// Sandbox.Invoke.
func (b *box) abort(ctx context.Context) error {
	b.broken.Store(true)
	b.group.stop(b.rt.cfg.KillWait * 2 / 3)
	t := time.NewTimer(b.rt.cfg.KillWait / 3)
	defer t.Stop()
	select {
	case <-b.group.exited:
	case <-t.C:
	}
	return sandbox.StopError(ctx)
}

// crashError describes how the process ended. Call it only after exited is closed.
func (b *box) crashError() error {
	if b.broken.Load() {
		return sandbox.ErrClosed
	}
	return fmt.Errorf("%w: %w%s", sandbox.ErrCrashed, b.group.exitErr, b.out.lastWords())
}

// grace is the time between SIGTERM and SIGKILL.
func (b *box) grace() time.Duration {
	if b.fn.Web != nil {
		return max(b.rt.cfg.StopGrace, serverGrace)
	}
	return b.rt.cfg.StopGrace
}

// Close tells the process group to end. After a while it kills what is left.
// Then it removes the sandbox's folder.
func (b *box) Close() error {
	b.closing.Do(func() {
		b.broken.Store(true)
		var errs []error
		if b.group != nil {
			b.group.stop(b.grace())
			<-b.group.exited
		}
		b.rt.watcher.remove(b)
		errs = append(errs, b.quota.close())
		if b.out != nil {
			errs = append(errs, b.out.close())
		}
		errs = append(errs, b.lambda.close(), stage.Remove(b.dir))
		b.rt.release(b.prog)
		if b.closeErr = errors.Join(errs...); b.closeErr != nil {
			b.closeErr = fmt.Errorf("process close %s: %w", b.fn.Key(), b.closeErr)
		}
	})
	return b.closeErr
}
