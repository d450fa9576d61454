package main

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/dev"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/setting"
)

// developer is one run of "rubato dev".
type developer struct {
	g                  *globals
	cmd                *cobra.Command
	project            dev.Project
	path, listen, data string
	getenv             func(string) string

	out    *dev.Output
	client *client.Client
	broken <-chan struct{} // of the cluster, if dev has started it
}

func newDev(getenv func(string) string) *cobra.Command {
	// No token and no server come from the environment, which may be that of production.
	g := &globals{getenv: func(string) string { return "" }, output: "table", timeout: defaultTimeout}
	d := &developer{g: g, getenv: getenv}
	cmd := &cobra.Command{
		Use: "dev [PATH]", Short: "Run code on a local cluster, and redeploy it on every save",
		Args: cobra.MaximumNArgs(1),
		Long: `Deploy to a local cluster, redeploy the functions whose files change, and print their output, until
interrupted. If a change is invalid or does not start, the previous version keeps serving.

PATH (default: this directory) is an application's YAML file, a directory with an app.yaml, or the code of one
function. That function is named after PATH, and takes the flags of "rubato deploy", such as --env and --command.

If no cluster runs at --listen, the command starts one, and stops it on exit. It deploys only to a cluster on
loopback that requires no token, and ignores RUBATO_SERVER and RUBATO_TOKEN.`,
		Example: "  rubato dev\n  rubato dev shop/app.yaml --prune\n" +
			"  rubato dev ./blog --command \"node server.js\" --env DEBUG=1",
		RunE: func(cmd *cobra.Command, a []string) error {
			d.cmd, d.path = cmd, filepath.Clean(append(a, ".")[0])
			return d.run(cmd.Context())
		},
	}
	addSettingFlags(cmd, func(key, text string) error {
		d.project.Settings = append(d.project.Settings, manifest.Setting{Key: key, Values: []string{text}})
		return nil
	}, setting.All, manifest.Path, "example", "image", "reset")
	fl := cmd.Flags()
	fl.VisitAll(func(f *pflag.Flag) { f.Hidden = true }) // help leaves them to deploy
	fl.StringVar(&d.project.Name, "name", "", "name of the function, without app.yaml (default: from PATH)")
	fl.StringVar(&d.listen, "listen", defaultUpOptions().listen, "loopback address of the local cluster's gateway")
	fl.StringVar(&d.data, "data", "",
		"data directory of the cluster that it starts (default: one per project in the user's cache directory)")
	fl.StringVar(&d.g.tenant, "tenant", getenv("RUBATO_TENANT"), "tenant (env RUBATO_TENANT)")
	_ = cmd.MarkFlagDirname("data") // the flag exists
	addApplicationFlags(cmd, &d.project.Source, &d.project.Prune, "repeatable")
	return cmd
}

func (d *developer) run(ctx context.Context) (err error) {
	d.project.Path = d.path
	if err := errors.Join(checkLoopback(d.listen), d.project.Locate()); err != nil {
		return err
	}
	d.out = dev.NewOutput(d.cmd.OutOrStdout())
	stop, err := d.connect(ctx)
	if err != nil && ctx.Err() != nil { // an interrupt is no failure
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	deployer, err := d.g.deployer(d.cmd)
	if err != nil {
		return err
	}
	ctx, cancel := tasks.CancelOn(ctx, d.broken)
	defer cancel()
	dev.Run(ctx, &d.project, dev.Deps{Deployer: deployer, Out: d.out, Describe: failure})
	return nil
}

func (d *developer) printf(format string, args ...any) { d.out.Printf(format, args...) }
