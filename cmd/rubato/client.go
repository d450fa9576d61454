package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/backup"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/daemon"
	"github.com/rubato-faas/rubato/zonesched/zoned"
)

// globals are the flags that all commands share that talk to a gateway.
type globals struct {
	server, token, tenant, ca, output string
	timeout                           time.Duration
	getenv                            func(string) string
}

// runFunc is the type of cobra.Command.RunE.
type runFunc = func(cmd *cobra.Command, args []string) error

// defaultServer is the first gateway of rubato up.
const defaultServer = "http://127.0.0.1:7070"

// errUsage marks wrong usage. The exit code is then 2.
var errUsage = daemon.ErrUsage

func usage(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{errUsage}, args...)...)
}

func exitCode(err error) int {
	switch {
	case errors.Is(err, errUsage), errors.Is(err, backup.ErrUsage):
		return 2
	case errors.Is(err, api.ErrFunction):
		return 3
	}
	return 1
}

// addClientCommands adds the commands that talk to a gateway.
func addClientCommands(root *cobra.Command, getenv func(string) string) {
	root.AddCommand(newExamples()) // the only one that needs no gateway
	g := &globals{getenv: getenv}
	cmds := []*cobra.Command{
		newDeploy(g), newRollback(g), newVersions(g), newPublish(g), newAlias(g),
		newFunctions(g), newDelete(g), newInvoke(g), newResult(g), newCancel(g),
		newPut(g), newGet(g), newObjects(g), newRemove(g), newNodes(g), newZones(g), newTenants(g), newModel(g), newExplain(g),
		newTail(g), newRecord(g), newLogs(g), newPrewarm(g), newPolicy(g), newFlush(g), newDrain(g),
		newDoctor(g), newDashboard(g), newProfile(g),
	}
	for _, c := range cmds {
		f := c.Flags()
		f.StringVar(
			&g.server, "server", cmp.Or(getenv("RUBATO_SERVER"), defaultServer),
			"URLs of gateways, comma separated; the first one that answers is used (RUBATO_SERVER)",
		)
		f.StringVar(&g.token, "token", "", "bearer token (default: RUBATO_TOKEN)")
		f.StringVar(&g.tenant, "tenant", getenv("RUBATO_TENANT"),
			"tenant, if the gateway needs no token (RUBATO_TENANT)")
		f.StringVar(&g.ca, "ca", getenv("RUBATO_CA"),
			"PEM file of the gateways' certificate authority (RUBATO_CA; default: the system's)")
		limit := time.Minute
		if c.Annotations[watches] != "" {
			limit = 0
		}
		f.DurationVar(&g.timeout, "timeout", limit, "time limit for the whole command (0: none)")
		for _, name := range []string{"server", "token", "tenant", "ca", "timeout"} {
			_ = f.SetAnnotation(name, reaches, nil) // the flag exists
		}
		addOutput(c, &g.output)
		root.AddCommand(c)
	}
}

// watches marks commands that run until they are interrupted, or as long as a function takes. They have no time limit
// by default.
const watches = "watches"

// addOutput adds the flag -o and its shell completion. checkOutput checks its value.
func addOutput(cmd *cobra.Command, output *string) {
	cmd.Flags().StringVarP(output, "output", "o", "table", "table or json")
	complete(cmd, "output", "table", "json")
}

// complete adds shell completion for the values of a flag. If the flag takes a list, it completes the last element.
func complete(cmd *cobra.Command, flag string, values ...string) {
	several := cmd.Flags().Lookup(flag).Value.Type() == "stringSlice"
	offer := func(_ *cobra.Command, _ []string, begun string) ([]string, cobra.ShellCompDirective) {
		if i := strings.LastIndexByte(begun, ','); several && i >= 0 {
			var out []string
			for _, v := range values {
				out = append(out, begun[:i+1]+v)
			}
			return out, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		return values, cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(flag, offer) // cannot fail, because the flag exists
}

// logLevels are the values of --log.
var logLevels = []string{"debug", "info", "warn", "error"}

func checkOutput(output string) error {
	if output != "table" && output != "json" {
		return usage("--output %q: want table or json", output)
	}
	return nil
}

func (g *globals) client() (*client.Client, error) {
	if err := checkOutput(g.output); err != nil {
		return nil, err
	}
	if g.timeout < 0 {
		return nil, usage("--timeout %v: want 0 or more", g.timeout)
	}
	opts := []client.Option{client.WithToken(g.bearer()), client.WithTenant(g.tenant)}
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

// bearer returns the token. RUBATO_TOKEN is not the flag's default, because help would print it.
func (g *globals) bearer() string { return cmp.Or(g.token, g.getenv("RUBATO_TOKEN")) }

// withTimeout applies --timeout.
func (g *globals) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if g.timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, g.timeout)
}

// roots returns the authorities of --ca, or nil for the system's.
func (g *globals) roots() (*x509.CertPool, error) {
	if g.ca == "" {
		return nil, nil
	}
	pem, err := os.ReadFile(g.ca)
	roots := x509.NewCertPool()
	if err != nil || !roots.AppendCertsFromPEM(pem) {
		return nil, usage("--ca %s: want a PEM file with a certificate (%v)", g.ca, err)
	}
	return roots, nil
}

// completionTimeout limits how long shell completion waits for a gateway. Without it, the client retries for seconds.
const completionTimeout = 2 * time.Second

// addZone adds the flag --zone and its shell completion.
func (g *globals) addZone(cmd *cobra.Command, zone *string) {
	cmd.Flags().StringVar(zone, "zone", "", "name of the zone (default: the gateway's own)")
	_ = cmd.RegisterFlagCompletionFunc("zone", g.zoneNames) // the flag exists
}

// functionNames completes names of deployed functions.
func (g *globals) functionNames(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(a) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return g.asked(cmd, func(ctx context.Context, c *client.Client) (names []string, err error) {
		fns, err := c.Functions(ctx)
		for _, f := range fns {
			names = append(names, f.Name)
		}
		return names, err
	})
}

// zoneNames completes names of zones.
func (g *globals) zoneNames(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return g.asked(cmd, func(ctx context.Context, c *client.Client) (names []string, err error) {
		var s globald.Status
		err = c.Look(ctx, "zones", &s)
		for i := range s.Zones {
			names = append(names, s.Zones[i].Name)
		}
		return names, err
	})
}

// callIDs completes ids of the zone's last calls, newest first.
func (g *globals) callIDs(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(a) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ids, d := g.asked(cmd, func(ctx context.Context, c *client.Client) (ids []string, err error) {
		const most = 20
		var page zoned.Tail
		err = c.Look(ctx, "decisions", &page)
		for i := len(page.Decisions) - 1; i >= 0 && len(ids) < most; i-- {
			ids = append(ids, cobra.CompletionWithDesc(page.Decisions[i].ID, page.Decisions[i].Function))
		}
		return ids, err
	})
	return ids, d | cobra.ShellCompDirectiveKeepOrder
}

// asked completes names that it asks a gateway for.
func (g *globals) asked(
	cmd *cobra.Command, ask func(context.Context, *client.Client) ([]string, error),
) ([]string, cobra.ShellCompDirective) {
	c, err := g.client()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	names, err := ask(ctx, c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// show prints v as JSON or as a table, as the value of -o says.
func show(cmd *cobra.Command, output string, v any, heading string, rows rowsFunc) error {
	if output == "json" {
		return writeJSON(cmd.OutOrStdout(), v)
	}
	return table(cmd.OutOrStdout(), heading, rows)
}

// showText is show for output that is no table.
func showText(cmd *cobra.Command, output string, v any, text string) error {
	if output == "json" {
		return writeJSON(cmd.OutOrStdout(), v)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}

// short returns the first 12 characters of a digest. A scheduler that has not learned anything yet has no digest.
func short(digest string) string { return digest[:min(12, len(digest))] }

func ms(x float64) string { return fmt.Sprintf("%.1f", x) }
