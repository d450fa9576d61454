package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/doctor"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/setting"
)

func newFunctions(g *globals) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "functions [NAME]", Short: "List functions, or show details of one",
		Args: cobra.MaximumNArgs(1),
		Long: `List the latest version of each function. Columns include:

  TIMEOUT   timeout of a call on its node (deploy --run-timeout)
  DEADLINE  latency objective (deploy --deadline)
  NEEDS     required node labels (see rubato nodes)
  MODE      policy mode, if overridden for this function

With NAME, also show the function's measured memory and CPU usage, a lower memory setting if one would
suffice, and the versions that run without isolation. Routes of the function URL are listed with their
predicted warm run time. With an S3 store, show the cache hits and misses of the latest version.

The models of attached servers are listed with the runtime "model". "rubato llm" shows their state.`,
		Example:           "  rubato functions -o json\n  rubato functions --all\n  rubato functions wordcount",
		ValidArgsFunction: g.functionNames,
		RunE: func(cmd *cobra.Command, a []string) error {
			if all && len(a) > 0 {
				return usage("--all cannot be combined with NAME")
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				path := "functions"
				if all {
					path += "?all=1"
				}
				var fns []client.Function
				if err := c.Look(ctx, path, &fns); err != nil {
					return err
				}
				if len(a) > 0 {
					return g.showFunction(ctx, cmd, c, fns, a[0])
				}
				return show(cmd, g.output, fns, functionsHeading, func(row func(...any)) {
					for i := range fns {
						row(functionRow(&fns[i])...)
					}
				})
			})
		},
	}
	cmd.Flags().BoolVarP(&all, "all", "A", false, "list the functions of all tenants (operators only)")
	return cmd
}

const functionsHeading = "TENANT\tFUNCTION\tVERSION\tRUNTIME\tMEMORY\tTIMEOUT\tDEADLINE\tNEEDS\tMIN WARM\tSIZE\tMODE"

func functionRow(f *client.Function) []any {
	deadline, size := "-", console.Size(f.ArtifactBytes)
	if f.Model != "" {
		size = "-"
	}
	if f.ObjectiveDeadlineMs > 0 {
		deadline = (time.Duration(f.ObjectiveDeadlineMs) * time.Millisecond).String()
	}
	return []any{
		f.Tenant, nameOf(f), f.Version, runtimeOf(f), fmt.Sprintf("%d MB", f.MemoryMB),
		time.Duration(f.TimeoutMs) * time.Millisecond, deadline, labels(needs(f)), f.MinWarm, size, cmp.Or(f.Mode, "-"),
	}
}

// nameOf returns the name by which people know a function: for a model, the model's own.
func nameOf(f *client.Function) string { return cmp.Or(api.CanonicalModel(f.Model), f.Name) }

// showFunction shows one of the functions, and what its calls use.
func (g *globals) showFunction(
	ctx context.Context, cmd *cobra.Command, c *client.Client, fns []client.Function, name string,
) error {
	i := slices.IndexFunc(fns, func(f client.Function) bool { return f.Name == name })
	if i < 0 {
		i = slices.IndexFunc(fns,
			func(f client.Function) bool { return f.Model != "" && f.Name == api.ModelFunction(name) })
	}
	if i < 0 {
		return fmt.Errorf("%w: no function %q (run rubato functions to list them)", api.ErrNotFound, name)
	}
	if f := &fns[i]; f.Model != "" { // it has no versions, URL or measured usage
		err := show(cmd, g.output, f, functionsHeading, oneRow(functionRow(f)...))
		if g.output == "table" {
			fmt.Fprintf(cmd.OutOrStdout(), "\nIn the API and in metrics, this model is the function %s.\n"+
				"Call it through OpenAI's API. \"rubato llm\" shows its servers.\n", f.Name)
		}
		return err
	}
	one := struct {
		client.Function
		Use   *api.FunctionUse `json:"use,omitempty"`
		Limit *client.Limit    `json:"limit,omitempty"`
		api.FunctionRoutes
		Unisolated []unisolatedVersion `json:"unisolated,omitempty"`
	}{Function: fns[i], Limit: limitOf(ctx, cmd, c, &fns[i])}
	versions, err := c.Versions(ctx, name)
	if err != nil {
		versions = fns[i : i+1]
		isExpected := errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrDenied) // a joined site lists no versions
		if !isExpected {
			fmt.Fprintf(cmd.ErrOrStderr(), "only the newest version was checked for isolation: %v\n", err)
		}
	}
	one.Unisolated = unisolatedVersions(versions)
	var use api.FunctionUse
	switch err := c.Look(ctx, "functions/"+url.PathEscape(name)+"/use", &use); {
	case err == nil:
		one.Use = &use
	case !errors.Is(err, api.ErrNotFound): // the function has just been deleted
		fmt.Fprintf(cmd.ErrOrStderr(), "resource usage is unavailable: %v\n", err)
	}
	if one.FunctionRoutes, err = c.Routes(ctx, name); err != nil && !errors.Is(err, api.ErrNotFound) {
		fmt.Fprintf(cmd.ErrOrStderr(), "routes are unavailable: %v\n", err)
	}
	if err := show(cmd, g.output, one, functionsHeading, oneRow(functionRow(&fns[i])...)); err != nil {
		return err
	}
	if g.output == "json" {
		return nil
	}
	printURLs(cmd.OutOrStdout(), &fns[i])
	lines := setting.Describe(manifest.Stored(&fns[i]))
	for _, mark := range setting.Marks {
		switch isOn, isDefault := mark.IsOn(&fns[i].Controls), mark != setting.Anywhere; {
		case isOn == isDefault, fns[i].Runtime == api.RuntimeModel:
		case isOn:
			lines = append(lines, mark.Label+": yes")
		default:
			lines = append(lines, mark.Label+": off")
		}
	}
	if lines != nil {
		fmt.Fprintf(cmd.OutOrStdout(), "\n%s\n", strings.Join(lines, "\n"))
	}
	if err := printAsync(cmd.OutOrStdout(), one.Controls.Async); err != nil {
		return err
	}
	if one.Limit != nil {
		fmt.Fprintln(cmd.OutOrStdout())
		deploy.PrintLimit(cmd.OutOrStdout(), one.Limit)
		if err := printLimitUsage(cmd.OutOrStdout(), one.Limit); err != nil {
			return err
		}
	}
	printSchedulesOf(ctx, cmd, c, name)
	printSourcesOf(ctx, cmd, c, name)
	printUnisolated(cmd.OutOrStdout(), one.Unisolated)
	if err := printRoutes(cmd.OutOrStdout(), &one.FunctionRoutes); err != nil {
		return err
	}
	if one.S3 != "" && one.Use != nil {
		if err := printS3(cmd.OutOrStdout(), one.S3, use.S3); err != nil {
			return err
		}
	}
	printStarts(cmd.OutOrStdout(), use.Starts)
	if use.PeakMB == 0 { // nothing was measured
		return nil
	}
	return printUse(cmd.OutOrStdout(), fns[i].MemoryMB, &use)
}

// printStarts prints why calls of a function were cold, and whether another call is expected.
func printStarts(w io.Writer, s api.Starts) {
	if s == (api.Starts{}) {
		return
	}
	fmt.Fprintf(w, "\nCold starts: %d first of a version, %d all busy, %d idle elsewhere, %d evicted, %d closed\n",
		s.First, s.Busy, s.Elsewhere, s.Evicted, s.Closed)
	fmt.Fprintf(w, "Avoided by prewarming: %d; chance of a call in the next minute: %.0f%%\n", s.Avoided, 100*s.NextChance)
	if s.Paused {
		fmt.Fprintln(w, "Prewarming is paused: its last sandboxes were not used")
	}
}

// printS3 prints what a function has read from its store through the nodes' proxies.
func printS3(w io.Writer, store string, u api.S3Use) error {
	fmt.Fprintln(w)
	return table(w, "S3 STORE\tCACHE HITS\tMISSES\tSAVED\tDOWNLOADED",
		oneRow(store, u.Hits, u.Misses, console.Size(u.SavedBytes), console.Size(u.DownloadedBytes)))
}

// printUse prints what calls of a function use, and whether less memory would do.
func printUse(w io.Writer, declaredMB int, u *api.FunctionUse) error {
	fmt.Fprintln(w)
	err := table(w, "MEASURED CALLS\tIDLE SANDBOX\tPEAK MEMORY\tCPU SHARE", func(row func(...any)) {
		share := "-"
		if u.Share > 0 {
			share = fmt.Sprintf("%.3g%%", float64(u.Share)/10)
		}
		row(u.Calls, fmt.Sprintf("%d MB", u.HeldMB), fmt.Sprintf("%d MB", u.PeakMB), share)
	})
	if enough := u.Advice(declaredMB); enough > 0 {
		fmt.Fprintf(w, "\n%d MB declared, %d MB used in %d calls: %d MB is enough (deploy --memory %d)\n",
			declaredMB, u.PeakMB, u.Calls, enough, enough)
	}
	return err
}

// printURLs prints the URLs of a function and of its aliases.
func printURLs(w io.Writer, f *client.Function) {
	fmt.Fprintf(w, "\nURL: %s\n", f.URL)
	for _, alias := range slices.Sorted(maps.Keys(f.AliasURLs)) {
		fmt.Fprintf(w, "URL of alias %s: %s\n", alias, f.AliasURLs[alias])
	}
	if f.Controls.Private {
		fmt.Fprintf(w, "Private: all versions require a token (to undo: rubato private %s --undo)\n", f.Name)
	}
}

func printRoutes(w io.Writer, all *api.FunctionRoutes) error {
	if all.Off != "" {
		fmt.Fprintf(w, "\nRequest sketches are off: %s.\n", all.Off)
	}
	if len(all.Routes) == 0 {
		return nil
	}
	heading := "ROUTE\tCALLS\tPREDICTED MS"
	if slices.ContainsFunc(all.Routes, func(r api.Route) bool { return r.KeyMissMs > 0 }) {
		heading += "\tAFTER A KEY MISS"
	}
	predicted := func(runMs float64) string {
		if runMs == 0 {
			return "-"
		}
		return ms(runMs)
	}
	fmt.Fprintln(w)
	err := table(w, heading, func(row func(...any)) {
		for _, r := range all.Routes {
			row(r.Template, r.Calls, predicted(r.RunMs), predicted(r.KeyMissMs))
		}
		if all.OtherCalls > 0 {
			row("(other)", all.OtherCalls, "-", "-")
		}
	})
	if len(all.Silent) > 0 {
		fmt.Fprintf(w, "Calls in %s are not included: no response.\n", strings.Join(all.Silent, ", "))
	}
	return err
}

// unisolatedVersion is a callable version that runs without isolation.
type unisolatedVersion struct {
	Version   uint64 `json:"version"`
	Requested bool   `json:"requested,omitempty"` // with --isolation process
}

// unisolatedVersions looks at the published versions and at the last one, which is the newest.
func unisolatedVersions(versions []client.Function) (out []unisolatedVersion) {
	for i := range versions {
		f := &versions[i]
		if unisolated, requested := f.Unisolated(f.Runtime); unisolated && (f.Published || i == len(versions)-1) {
			out = append(out, unisolatedVersion{f.Version, requested})
		}
	}
	return out
}

func printUnisolated(w io.Writer, versions []unisolatedVersion) {
	numbers := map[bool][]string{} // by Requested
	for _, v := range versions {
		numbers[v.Requested] = append(numbers[v.Requested], fmt.Sprint(v.Version))
	}
	if list := numbers[false]; list != nil {
		fmt.Fprintf(w, "\nVersions without isolation: %s. They were deployed before or during an upgrade.\n%s\n",
			strings.Join(list, ", "), strings.Join(console.Wrap(doctor.UnisolatedFix, console.DefaultWidth), "\n"))
	}
	if list := numbers[true]; list != nil {
		fmt.Fprintf(w, "\nVersions without isolation, as requested with --isolation process: %s.\n",
			strings.Join(list, ", "))
	}
}
