// Package testbed is `rubato bench real`. It compares scheduling policies on functions that compute, with data that
// crosses shaped links to nodes with CPU quotas. docs/evidence/testbed.md describes the method.
//
// Compare runs on the host, where it changes only cgroups and its own directories. For each trial it starts this
// program again in new network, mount and PID namespaces, where Work builds a cluster and sends the load. When that
// process exits, the kernel removes its processes, links and files. Times are float64 in milliseconds, unless they are
// a time.Duration.
package testbed
