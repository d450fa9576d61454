//go:build !linux

package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
)

func serveOrSupervise() (code int, done bool) { return 0, false }

func addLinuxCommands(root *cobra.Command, _ func(string) string) {
	root.AddCommand(linuxCommands()...)
}

func (d *developer) startCluster(context.Context) (stop func() error, err error) {
	return nil, fmt.Errorf(`no cluster runs at %s, and starting one needs Linux: run "rubato up" in WSL 2, in a VM or `+
		"on another machine, and forward its port (ssh -N -L %[1]s:127.0.0.1:7070 HOST)", d.listen)
}
