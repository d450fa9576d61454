//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/cli/setup"
)

// next says what to do with the files of these machines.
func (o *initOptions) next(w io.Writer, c *setup.Cluster, machines []string) error {
	var out strings.Builder
	say := func(what string, lines []string) bool {
		if len(lines) > 0 {
			fmt.Fprintf(&out, "%s:\n%s\n", what, strings.Join(lines, "\n"))
		}
		return len(lines) > 0
	}
	// These come first, because new machines may need their new settings. Some files take effect as soon as they are
	// there, so each machine restarts before the next one gets its files.
	local, remote := o.steps(c, c.Changed, "systemctl try-restart rubato")
	say("These machines have new settings. Restart them if they are running", local)
	say("These machines have new settings. Update them in this order, and wait for each to be up before the "+
		"next", remote)
	_, remote = o.steps(c, c.Renamed, "")
	say("These machines have new certificates. Copy their files; no restart is needed", remote)
	if len(c.ByHand) > 0 {
		fmt.Fprintf(&out, "Add this line to /etc/rubato/site.yaml on %s, and restart them one at a time:\n"+
			"  ports: {sites: %d}\n", strings.Join(c.ByHand, ", "), setup.SitesPort)
	}
	if len(c.Keyless) > 0 {
		fmt.Fprintf(&out, "Delete /etc/rubato/secrets.key on %s: only the hub's schedulers and sites with --secrets "+
			"get it\n", strings.Join(c.Keyless, ", "))
	}
	for _, file := range slices.Sorted(maps.Keys(c.Withdrawn)) {
		fmt.Fprintf(&out, "Delete /etc/rubato/%s on %s, which must no longer have it\n", file,
			strings.Join(c.Withdrawn[file], ", "))
	}
	if demoted := c.Demoted(); len(demoted) > 0 {
		fmt.Fprintf(&out, "Copies of the earlier files of %s stay valid. If others may have read them, replace the "+
			"tokens, and see \"Roles\" in docs/guides/install.md\n", strings.Join(demoted, ", "))
	}
	local, remote = o.steps(c, machines, "")
	say("Start it", local)
	if say("Copy the files to the machines", remote) && len(c.New) > 0 {
		fmt.Fprintf(&out, "Then start each machine: systemctl enable --now rubato\n")
	}
	for _, name := range slices.Concat(c.Changed, machines) {
		if m := c.Plan.Machines[name]; m.Pool && m.Release == "" {
			fmt.Fprintf(&out, "%s is shared by all machines of the pool\n", filepath.Join(o.out, name))
		}
	}
	for _, release := range c.Plan.ReleasesOf(slices.Concat(c.Changed, c.Renamed, machines)) {
		fmt.Fprintf(&out, "Update the Secrets: rubato init kubernetes %s --out %s | kubectl apply --server-side -f -\n",
			release, o.out)
	}
	_, err := io.WriteString(w, out.String())
	return errors.Join(err, packSites(w, c, slices.Concat(c.Changed, c.Renamed, machines)))
}

// steps returns the commands that start machines with loopback addresses, and those that copy the files to the others
// and run a command there.
func (o *initOptions) steps(c *setup.Cluster, machines []string, then string) (local, remote []string) {
	for _, name := range machines {
		m := c.Plan.Machines[name]
		switch dir := filepath.Join(o.out, name); {
		case m.Pool || m.Release != "" || c.Plan.JoinedSiteOf(name) != "" && then == "":
		case setup.Loopback(m.Address):
			local = append(local, fmt.Sprintf("  rubato site -c %s", filepath.Join(dir, "site.yaml")))
		default:
			host := m.Address
			if strings.Contains(host, ":") { // scp would take what is after the first colon for a path
				host = "[" + host + "]"
			}
			// A copy of the directory itself would make /etc/rubato private to root, or fail with OpenSSH 8.
			step := fmt.Sprintf("  scp %s/* root@%s:/etc/rubato/", dir, host)
			if then != "" {
				step += fmt.Sprintf(" &&\n    ssh root@%s %s", m.Address, then)
			}
			remote = append(remote, step)
		}
	}
	return local, remote
}
