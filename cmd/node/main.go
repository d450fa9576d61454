// Command rubato-node runs functions on one machine: the same as "rubato node".
package main

import (
	"os"

	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/daemon"
	"github.com/rubato-faas/rubato/internal/pid1"
)

func main() {
	functions.Serve(os.Args[1:])
	if code, supervised := pid1.Supervise(os.Stderr); supervised {
		os.Exit(code)
	}
	os.Exit(daemon.Main(cluster.NodeProgram(), os.Args[1:], os.Stdout, os.Stderr))
}
