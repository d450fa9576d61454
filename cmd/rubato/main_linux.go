package main

import (
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/base/pid1"
	"github.com/rubato-faas/rubato/internal/bench"
	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
)

// serveOrSupervise takes over a process that a node has started as a built-in function, or that is a container's PID 1.
func serveOrSupervise() (code int, done bool) {
	functions.Serve(os.Args[1:])
	bench.ServeEventsFunction(os.Args[1:])
	return pid1.Supervise(os.Stderr)
}

// addLinuxCommands adds the commands that contain the daemons. linuxCommands lists them for other systems.
func addLinuxCommands(root *cobra.Command, getenv func(string) string) {
	root.AddCommand(newDemo(), newBench(getenv), newUp(), newInit(getenv), newRevoke(getenv), newBackup(), newRestore())
	addDaemons(root, getenv)
	addLab(root)
}

// addDaemons adds the commands that services call: one for a whole machine, and one for each daemon.
func addDaemons(root *cobra.Command, getenv func(string) string) {
	machine := cmdline.Command(allinone.Program(), "rubato site")
	machine.Flags().VisitAll(func(f *pflag.Flag) { // hundreds of settings of its parts, which --print-config prints
		f.Hidden = strings.Contains(f.Name, ".")
	})
	machine.AddCommand(append(newLinkCommands(), newSiteJoin(), newSiteRenew(getenv))...)
	zone := cmdline.Command(daemons.ZoneProgram(), "rubato zone")
	for _, cmd := range []*cobra.Command{machine, zone} { // the ones that use etcd
		serve := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, a []string) error {
			servers.IgnoreProxies()
			return serve(cmd, a)
		}
	}
	root.AddCommand(
		machine,
		cmdline.Command(daemons.GlobalProgram(), "rubato global"),
		zone,
		cmdline.Command(daemons.NodeProgram(), "rubato node"),
	)
}
