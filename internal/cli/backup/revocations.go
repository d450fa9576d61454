package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

// A hub with new disks accepts all machines that were ever revoked, and a backup lacks the revocations that came after
// it. So a restore also takes those that the cluster directory has recorded. It writes them before anything else, and
// waits until the hub's servers enforce them: a stolen machine may be connected, and would copy what follows.

// addRevocations adds the revocations of the cluster directory to those of the backup. It returns the revoked sites
// that have objects in the backup, which have nowhere to go.
func (o *Options) addRevocations(ix *index) (revokedSites []string, _ error) {
	if len(o.NATS) > 0 {
		return nil, nil
	}
	c, err := setup.Open(o.Dir, time.Now(), time.Hour)
	if err != nil {
		return nil, err
	}
	recorded, err := c.Revocations()
	if err != nil {
		return nil, err
	}
	if ix.Resources == nil {
		ix.Resources = savedResources{}
	}
	for i := range recorded {
		r := api.Resource{Kind: api.KindRevocation, Name: recorded[i].ID(), Revocation: &recorded[i]}
		ix.Resources[r.Key()] = r
	}
	hasObjects := map[string]bool{}
	for i := range ix.Entries {
		hasObjects[ix.Entries[i].Site] = true
	}
	for _, name := range c.Plan.Revoked { // it also has the names of zones
		if hasObjects[name] && c.Plan.Sites[name] == nil {
			revokedSites = append(revokedSites, name)
		}
	}
	return revokedSites, nil
}

// setRevocations writes the revocations among all, and waits for the hub's servers.
func (s *site) setRevocations(ctx context.Context, all savedResources, progress io.Writer) error {
	var last uint64
	for _, r := range all.sorted(func(r api.Resource) bool { return r.Revocation != nil }) {
		reply, err := s.commit(ctx, catalog.Command{Kind: catalog.SetAccess, Resource: &r})
		if err != nil {
			return fmt.Errorf("%s: %w", describe(&r), err)
		}
		last = reply.Revision
	}
	if last == 0 {
		return nil
	}
	return s.awaitEnforcement(ctx, last, progress)
}

// enforceTimeout limits the wait for the hub's servers. After it, the restore warns and continues, since it must also
// work while a server is down.
const enforceTimeout = 15 * time.Second

// awaitEnforcement waits until the hub's servers enforce the revocations up to a revision.
func (s *site) awaitEnforcement(ctx context.Context, revision uint64, progress io.Writer) error {
	waiting, cancel := context.WithTimeout(ctx, enforceTimeout)
	defer cancel()
	var behind []string
	for range tasks.Poll(waiting, 100*time.Millisecond) {
		status, err := query[globald.Status](ctx, s, "replicas", "")
		if err != nil {
			return err
		}
		behind = notEnforcing(status.Replicas, revision)
		if len(behind) == 0 {
			return nil
		}
	}
	fmt.Fprintf(progress, "warning: these servers have not confirmed the revocations, and accept revoked machines "+
		"until they have them: %s\n", strings.Join(behind, ", "))
	return ctx.Err()
}

// notEnforcing names the coordinators that do not reply, or whose NATS server lacks a revision. Those that report no
// credentials have no embedded server.
func notEnforcing(replicas []globald.Replica, revision uint64) (names []string) {
	for _, r := range replicas {
		silent := r.HealthCheck == nil
		behind := !silent && r.HealthCheck.Credentials != nil && r.HealthCheck.Credentials.Enforced < revision
		if silent || behind {
			names = append(names, r.Name)
		}
	}
	return names
}
