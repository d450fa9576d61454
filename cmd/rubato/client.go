package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http/httptrace"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/places"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
)

// globals are the flags that all commands share that talk to a gateway.
type globals struct {
	server, token, tenant, as, ca, output string
	getenv                                func(string) string
	// timeout limits the whole command if --timeout was given, and otherwise its time without progress.
	timeout      time.Duration
	timeoutGiven bool
	tokenCommand tokenCommand
	// warn prints what a response leaves out. It is nil for commands that do not show responses.
	warn func(text string)
}

// runFunc is the type of cobra.Command.RunE.
type runFunc = func(cmd *cobra.Command, args []string) error

// defaultServer is the first gateway of rubato up.
const defaultServer = "http://127.0.0.1:7070"

// defaultTimeout is how long a command waits without sending or receiving anything.
const defaultTimeout = time.Minute

// errUsage marks wrong usage. The exit code is then 2.
var errUsage = cmdline.ErrUsage

var usage = input.Usage

// asUsage marks an error about the user's input as wrong usage.
func asUsage(err error) error {
	if errors.Is(err, api.ErrInvalid) {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	return err
}

func exitCode(err error) int {
	switch {
	case errors.Is(err, errUsage):
		return 2
	case errors.Is(err, api.ErrFunction):
		return 3
	}
	return 1
}

// addClientCommands adds the commands that talk to a gateway.
func addClientCommands(root *cobra.Command, getenv func(string) string) {
	root.AddCommand(newExamples(), newImport()) // they need no gateway
	root.AddCommand(newDev(getenv))             // finds its gateway itself
	g := &globals{getenv: getenv}
	cmds := []*cobra.Command{
		newDeploy(g), newApply(g), newRollout(g), newRollback(g),
		newVersions(g), newPublish(g), newAlias(g), newLimit(g),
		newFunctions(g), newDelete(g), newInvoke(g), newResult(g), newCancel(g), newRestart(g), newPrivate(g),
		newPut(g), newGet(g), newObjects(g), newRemove(g), newNodes(g), newZones(g), newTenants(g), newModel(g),
		newLLM(g), newExplain(g), newTail(g), newRecord(g), newLogs(g), newPrewarm(g), newPolicy(g), newFlush(g),
		newDrain(g), newDoctor(g), newDashboard(g), newProfile(g), newAudit(g),
		newSchedule(g), newSchedules(g), newSource(g),
		newSecret(g), newSecrets(g),
		newTenant(g), newToken(g), newIssuer(g),
		newUsage(g),
		newAsync(g), newMap(g), newGroup(g), newQueue(g), newDeadLetters(g),
	}
	root.AddCommand(cmds...)
	for _, c := range runnable(cmds) {
		g.addFlags(c)
	}
}

// addFlags adds the flags of globals to a command.
func (g *globals) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(
		&g.server, "server", cmp.Or(g.getenv("RUBATO_SERVER"), defaultServer),
		"comma-separated gateway URLs; the first reachable one is used (env RUBATO_SERVER)",
	)
	f.StringVar(&g.token, "token", "", "bearer token (env RUBATO_TOKEN)")
	f.StringVar(&g.tenant, "tenant", g.getenv("RUBATO_TENANT"),
		"tenant, if authentication is off; otherwise it must be the token's (env RUBATO_TENANT)")
	f.StringVar(&g.as, "as", "", "act as this tenant (operators only)")
	f.StringVar(&g.ca, "ca", g.getenv("RUBATO_CA"),
		"CA certificate (PEM) of the gateways (env RUBATO_CA; default: system roots)")
	limit := defaultTimeout
	if c.Annotations[noTimeout] != "" {
		limit = 0
	}
	// Not bound to g.timeout, or all commands would get the default of the last one.
	timeout := f.Duration("timeout", limit,
		"timeout for the whole command (0: none); if unset, only time without progress counts")
	c.PreRunE = func(*cobra.Command, []string) error {
		g.timeout, g.timeoutGiven = *timeout, f.Changed("timeout")
		g.warn = warnOnce(c.ErrOrStderr())
		return g.checkTenant(c)
	}
	for _, name := range []string{"server", "token", "tenant", "as", "ca", "timeout"} {
		_ = f.SetAnnotation(name, connectionFlag, nil) // the flag exists
	}
	addOutput(c, &g.output)
}

// warnOnce returns a function that prints each warning once, however many requests of a command get it. What is
// always so goes only to a terminal, since cron would mail it after each run.
func warnOnce(stderr io.Writer) func(string) {
	var printed sync.Map
	return func(text string) {
		_, repeated := printed.LoadOrStore(text, true)
		if !repeated && (console.IsTerminal(stderr) || !places.IsPermanentNote(text)) {
			fmt.Fprintln(stderr, "warning:", console.OneLine(text))
		}
	}
}

// runnable returns the commands and those below them, except for those that only group others.
func runnable(cmds []*cobra.Command) (all []*cobra.Command) {
	for _, top := range cmds {
		each(top, func(c *cobra.Command) {
			if c.Runnable() {
				all = append(all, c)
			}
		})
	}
	return all
}

// noTimeout marks commands that run until they are interrupted, or as long as a function takes. They have no timeout
// by default.
const noTimeout = "watches"

func (g *globals) client() (*client.Client, error) {
	if err := checkOutput(g.output); err != nil {
		return nil, err
	}
	if g.timeout < 0 {
		return nil, usage("--timeout %v: want 0 or more", g.timeout)
	}
	opts := []client.Option{client.WithTokenSource(g.currentToken), client.WithTenant(g.tenant), client.ActingAs(g.as)}
	opts = append(opts, client.WithWarnings(g.warn))
	roots, err := g.roots()
	if err != nil {
		return nil, err
	}
	if roots != nil {
		opts = append(opts, client.WithRootCAs(roots))
	}
	c, err := client.New(strings.Split(g.server, ","), opts...)
	if err != nil {
		return nil, usage("--server: %v", err)
	}
	return c, nil
}

// bearer returns the fixed token. RUBATO_TOKEN is not the flag's default, because help would print it.
func (g *globals) bearer() string { return cmp.Or(g.token, g.getenv("RUBATO_TOKEN")) }

// withTimeout applies --timeout.
func (g *globals) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	switch {
	case g.timeout == 0:
		return ctx, func() {}
	case g.timeoutGiven:
		return context.WithTimeout(ctx, g.timeout)
	}
	return stall.WithTimeout(ctx, g.timeout)
}

// roots returns the authorities of --ca, or nil for the system's.
func (g *globals) roots() (*x509.CertPool, error) {
	if g.ca == "" {
		return nil, nil
	}
	pem, err := pack.ReadFile(g.ca, input.MaxTextBytes)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		return nil, usage("--ca %s: want a PEM file with a certificate (%v)", g.ca, err)
	}
	return roots, nil
}

// run returns the RunE of a command that has nothing to do before withClient.
func (g *globals) run(f func(ctx context.Context, cmd *cobra.Command, c *client.Client, args []string) error) runFunc {
	return func(cmd *cobra.Command, a []string) error {
		return g.withClient(cmd, func(ctx context.Context, c *client.Client) error { return f(ctx, cmd, c, a) })
	}
}

// withClient runs f with a client and the time limit of --timeout.
func (g *globals) withClient(cmd *cobra.Command, f func(ctx context.Context, c *client.Client) error) error {
	c, err := g.client()
	if err != nil {
		return err
	}
	return g.within(cmd, func(ctx context.Context) error { return f(ctx, c) })
}

// within runs f with the time limit of --timeout.
func (g *globals) within(cmd *cobra.Command, f func(ctx context.Context) error) error {
	return g.limited(cmd.Context(), cmd, f)
}

// limited is within for another context than the command's.
func (g *globals) limited(ctx context.Context, cmd *cobra.Command, f func(ctx context.Context) error) (err error) {
	ctx, cancel := g.withTimeout(explainWait(ctx, cmd.ErrOrStderr()))
	defer cancel()
	switch err = f(ctx); {
	case !errors.Is(ctx.Err(), context.DeadlineExceeded):
	case !g.timeoutGiven && errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no progress for %v (--timeout 0 waits indefinitely): %w", g.timeout, err)
	case errors.Is(err, api.ErrDeadline):
		return fmt.Errorf("no response within --timeout %v (0 disables it): %w", g.timeout, err)
	}
	return err
}

// explainWait tells a user at a terminal why a command waits: no gateway accepts a connection, and the client retries
// for some seconds.
func explainWait(ctx context.Context, stderr io.Writer) context.Context {
	if !console.IsTerminal(stderr) {
		return ctx
	}
	var mu sync.Mutex
	failed := map[string]int{}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ConnectDone: func(_, addr string, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			return
		}
		if failed[addr]++; failed[addr] == 2 {
			fmt.Fprintf(stderr, "cannot connect to the gateway at %s, retrying for a few seconds ...\n", addr)
		}
	}})
}
