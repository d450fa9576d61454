package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/cli/deploy"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/setting"
)

func newDeploy(g *globals) *cobra.Command {
	patch := &setting.Patch{}
	var staging deploy.Staging
	var keepAliases bool
	cmd := &cobra.Command{
		Use: "deploy NAME [PATH]", Short: "Deploy a new function or version",
		Args: func(cmd *cobra.Command, a []string) error { return deployArgs(cmd, a, patch) },
		Long: `Upload a file, directory or zip as the latest version of a function. Running calls complete on
the version they started with. The runtime is detected from the content:

  directory, zip    a bootstrap executable, a handler or a web application
  program, script   an AWS Lambda Runtime API client, or a web server (--web)
  WASM module       a command or reactor module, run in wazero
  --image           a web server or Lambda function in a container image

A new version inherits every setting that you do not specify, and --env and --env-file add to its environment.
Detected settings are detected again. An inherited --handler or --command that does not apply to the new code is
dropped. With --reset, nothing is inherited.

An update of an existing function, and any web server, is first started on a node and receives no calls until
it is ready. If it fails to start, or no node can run it, the deployment fails and the previous version keeps
serving. With --waves, the version then reaches a few sites at a time: see "rubato rollout".

With --example, deploy a built-in function. NAME is then optional, and PATH is omitted.`,
		Example: "  rubato deploy --example wordcount\n" +
			"  rubato deploy hello ./hello --memory 256 --deadline 2s\n" +
			"  rubato deploy till . --waves shop1,10%,eu,100% --bake 10m\n" +
			"  rubato deploy api ./api --install\n" +
			"  rubato deploy shop ./server --web\n" +
			"  rubato deploy blog ./blog --command \"node server.js\"\n" +
			"  rubato deploy web --image nginx:stable\n" +
			"  rubato deploy resize ./resize --handler app.run --layer pillow.zip\n" +
			"  rubato deploy render bin/functions/htmlrender.wasm --min-warm 2\n" +
			"  rubato deploy shop ./shop --public --cors-origin https://www.example.org\n" +
			"  rubato deploy crm ./crm --affinity-from header:X-Customer --only-zone core\n" +
			"  rubato deploy thumbnail ./thumbnail --s3 minio\n" +
			"  rubato deploy infer bin/functions/infer --accelerator gpu --tag ssd\n" +
			"  rubato deploy mail bin/mail --env-file mail.env --secret SMTP_PASSWORD",
		RunE: func(cmd *cobra.Command, a []string) error {
			if given := cmd.Flags().Changed; given("timeout") && !given("run-timeout") {
				fmt.Fprintln(cmd.ErrOrStderr(),
					"--timeout applies to this command; use --run-timeout to set the function's timeout")
			}
			d, err := g.deployer(cmd)
			if err != nil {
				return err
			}
			a = append(a, "", "")
			patch.Path = a[1]
			d.Staging = staging
			d.KeepAliases = keepAliases
			f, err := d.Function(cmd.Context(), a[0], patch)
			if d.Rollout != nil {
				return showOutcome(cmd, g, d.Rollout, err)
			}
			if err != nil {
				return err
			}
			return showDeployed(cmd, g, f)
		},
	}
	addSettingFlags(cmd, patch.Parse, setting.All, manifest.Path)
	addWaveFlags(cmd, &staging)
	addKeepAliases(cmd, &keepAliases)
	complete(cmd, "example", exampleNames()...)
	return cmd
}

func addKeepAliases(cmd *cobra.Command, keep *bool) {
	cmd.Flags().BoolVar(keep, "keep-aliases", false, "confirm a new --only-zone while aliases use versions without it")
}

// deployArgs checks the number of arguments. Without a file, the name of an example function is probably meant as one.
func deployArgs(cmd *cobra.Command, a []string, p *setting.Patch) error {
	if p.Example != "" {
		return cobra.MaximumNArgs(1)(cmd, a)
	}
	if p.Image != "" {
		return cobra.ExactArgs(1)(cmd, a)
	}
	if len(a) == 1 {
		if _, err := functions.Find(a[0]); err == nil {
			return usage("missing PATH: to deploy the example function, run rubato deploy --example %s", a[0])
		}
	}
	return cobra.ExactArgs(2)(cmd, a)
}

// deployer connects a command that changes functions.
func (g *globals) deployer(cmd *cobra.Command) (*deploy.Deployer, error) {
	c, err := g.client()
	return &deploy.Deployer{
		Client: c, Stdin: cmd.InOrStdin(), Stderr: cmd.ErrOrStderr(), TimeoutGiven: g.timeoutGiven,
		HasToken: g.hasToken(), Example: findExample,
		Step: func(ctx context.Context, f func(context.Context) error) error { return g.limited(ctx, cmd, f) },
	}, err
}

func showDeployed(cmd *cobra.Command, g *globals, f client.Function) error {
	return show(cmd, g.output, f, "FUNCTION\tVERSION\tRUNTIME\tARTIFACT\tMEMORY\tNEEDS\tENVIRONMENT",
		oneRow(f.Name, f.Version, runtimeOf(&f), short(f.Artifact), fmt.Sprintf("%d MB", f.MemoryMB),
			labels(needs(&f)), masked(variablesOf(&f))))
}

// runtimeOf says what runs a function: web, python3, nodejs, process or wasm.
func runtimeOf(f *client.Function) string {
	if f.Web != nil {
		return api.RunsWeb
	}
	return cmp.Or(f.Interpreter, string(f.Runtime))
}

// needs returns the labels that a function needs from its node.
func needs(f *client.Function) api.Labels {
	return api.Labels{Arch: f.Arch, Accelerator: f.Accelerator, Tags: f.Tags}
}

// masked lists the names in an environment without their values, because tables end up in logs.
func masked(env map[string]string) string {
	var s []string
	for _, k := range slices.Sorted(maps.Keys(env)) {
		s = append(s, k+"=***")
	}
	return cmp.Or(strings.Join(s, " "), "-")
}

// labels formats labels for a table: "amd64 gpu-a100 ssd python3 (3.12)", or "-" if there are none.
func labels(l api.Labels) string {
	var s []string
	runs := slices.Clone(l.Runs)
	for name, version := range l.Interpreters() {
		if at := slices.Index(runs, api.VersionLabel(name, version)); at >= 0 {
			runs[at] = "(" + version + ")" // it follows the name
		}
	}
	for _, v := range slices.Concat([]string{l.Arch, l.Accelerator}, l.Tags, runs) {
		usual := v == api.RunsZip || v == api.RunsSecrets || v == api.RunsCalls || // most nodes have these
			slices.Contains(api.Isolations, v)
		if v != "" && !usual {
			s = append(s, v)
		}
	}
	return cmp.Or(strings.Join(s, " "), "-")
}

func newPrewarm(g *globals) *cobra.Command {
	count := 1
	cmd := &cobra.Command{
		Use: "prewarm NAME", Short: "Start sandboxes or load a model ahead of calls", Args: cobra.ExactArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `Start sandboxes in this zone now, as many as fit alongside running calls. They are evicted like
any other idle sandbox. To keep sandboxes warm permanently, use deploy --min-warm.

An operator can warm a whole zone. Each node then starts one sandbox per core at a time, after the command has
returned. A change of the zone's leader drops what is left.

If NAME is a model of attached servers, load it on --count more of them.`,
		Example: "  rubato prewarm wordcount --count 4\n  rubato prewarm llama3.2",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			p, err := c.RequestPrewarm(ctx, a[0], count)
			if err != nil {
				return err
			}
			if p.Pending > 0 {
				fmt.Fprintf(cmd.ErrOrStderr(), "%d more will start as far as they fit: see rubato nodes\n", p.Pending)
			} else if p.Begun == 0 {
				fmt.Fprintln(cmd.ErrOrStderr(),
					"nothing was started: no node of this zone has free capacity, or the model is already loaded")
			}
			v := map[string]any{"name": a[0], "begun": p.Begun, "pending": p.Pending}
			return show(cmd, g.output, v, "FUNCTION\tSTARTING", oneRow(a[0], p.Begun))
		}),
	}
	cmd.Flags().IntVar(&count, "count", count, "number of sandboxes to start: 1-8, or up to 10000 for operators")
	return cmd
}

func newDelete(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a function", Args: cobra.ExactArgs(1), ValidArgsFunction: g.functionNames,
		Long: `Delete a function and all its versions. Running calls complete. Queued calls fail with not_found.
A model can be deleted once no attached server has it.`,
		Example: "  rubato delete wordcount",
		RunE: g.run(func(ctx context.Context, _ *cobra.Command, c *client.Client, a []string) error {
			err := c.Delete(ctx, a[0])
			if function, ok := modelInstead(ctx, c, a[0], err); ok {
				return c.Delete(ctx, function)
			}
			return err
		}),
	}
}
