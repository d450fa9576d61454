package globald

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// oldReplicasError means that some replicas may not read an entry. It wraps the reason.
type oldReplicasError struct{ error }

func (e oldReplicasError) Unwrap() error { return e.error }

// deploy applies a PutFunction. New versions of process functions get a memory limit (api.Extras.HoldMemory) and
// isolation (Isolated). Replicas of c1c5be32 do not know isolation, and those of 9486494 know neither. While they are
// upgraded, functions are deployed without these settings, so that deployments go on.
func deploy(ctx context.Context, log *slog.Logger, cmd catalog.Command,
	apply func(context.Context, catalog.Command) (catalog.Result, error)) (catalog.Result, error) {
	if cmd.Function.Runtime != api.RuntimeProcess {
		return apply(ctx, cmd)
	}
	for _, c := range []struct {
		held, isolated bool
		without        string
	}{{true, true, "isolation"}, {true, false, "a memory limit"}} {
		held, f := cmd, cmd.Function.Clone()
		f.HoldMemory, f.Isolated = c.held, c.isolated
		held.Function = &f
		r, err := apply(ctx, held)
		// Both settings are in version 3. If the function needs that anyway, dropping them does not help.
		if old := new(oldReplicasError); !errors.As(err, old) || cmd.Version() >= 3 {
			return r, err
		}
		log.Warn("a function is deployed without "+c.without, "function", f.ID(), "reason", err)
	}
	return apply(ctx, cmd)
}

// checkKeepsSettings rejects a new version from a gateway of 1a12ec2b or earlier, if the function has an S3 store or
// secrets. That gateway does not see these settings, so it would remove them without their owner's knowledge.
func (s *catalogService) checkKeepsSettings(f *api.Function, senderReads int) error {
	if senderReads > 0 {
		return nil
	}
	var lost []string
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) {
		known := c.Function(f.Tenant, f.Name)
		if known == nil || known.Current() == nil {
			return
		}
		if store := known.Current().S3; store != "" {
			lost = append(lost, "the S3 store "+store)
		}
		if len(known.Current().Secrets) > 0 {
			lost = append(lost, "secrets")
		}
	})
	if err == nil && len(lost) > 0 {
		err = fmt.Errorf("%w: function %s has %s, which this gateway would remove, because it runs an older release. "+
			"Deploy through an upgraded gateway", api.ErrInvalid, f.Name, strings.Join(lost, " and "))
	}
	return err
}

// errOldCommand is for a backup or a restore that does not know all that the catalog holds.
func errOldCommand(lost string) error {
	return fmt.Errorf("%w: this rubato command is older than the cluster, and would omit %s. Upgrade the command",
		api.ErrInvalid, lost)
}

// rejectionTenant is not a valid name, so it has no functions.
const rejectionTenant = "(rejected)"

// rejectBackup returns the reply to a pull whose sender would lose something of e.
//
// The commands of 1a12ec2b and 85664995 do not read CatalogChanges.Message. But they query the versions of each
// function, and print that error. So they get one function, whose query fails with the reason. If that query reaches an
// older leader, which finds no versions, More makes them pull the same page again.
func rejectBackup(p *wire.CatalogPull, e *catalog.Entry) wire.CatalogChanges {
	lost := "settings of the function " + e.Key
	if r := e.Resource; r != nil {
		lost = fmt.Sprintf("the %s %s/%s", r.Kind, r.Tenant, r.Name)
	}
	if p.Reads <= 4 {
		reason := api.Function{Tenant: rejectionTenant, Name: lost}
		return wire.CatalogChanges{Rev: p.Since, More: true, Functions: []api.Function{reason}}
	}
	err := errOldCommand(lost)
	return wire.CatalogChanges{Code: api.CodeOf(err), Message: err.Error()}
}

// upgradeSecret gives a secret to a catalogue that has functions from releases up to 1a12ec2b. An empty catalogue gets
// it with its first function, so that it is still empty for "rubato restore".
func (s *catalogService) upgradeSecret() {
	needed := false
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) { needed = !hasSecret(c) && len(c.Tenants()) > 0 })
	if err == nil && needed { // catalogChanged logs the error
		s.self.spawn(requestTimeout, s.ensureSecret)
	}
}

// Limits of checkReaders. A request can be lost while a replica starts, so it is retried.
const (
	readersTimeout       = 3 * time.Second
	readersRetryInterval = 500 * time.Millisecond
)

// checkReaders returns an error that names the replicas which do not say that they read a version of the log. Replicas
// of 9486494 do not reply at all.
func (p *peers) checkReaders(ctx context.Context, version int, replicas []string) error {
	ctx, cancel := context.WithTimeout(ctx, readersTimeout)
	defer cancel()
	got := make(chan wire.Announce, 1)
	p.self.post(func() {
		if a, err := p.announcer.next(); err == nil {
			got <- a
		}
	})
	var a wire.Announce
	select {
	case a = <-got:
	case <-ctx.Done():
		return fmt.Errorf("%w: the coordinator is busy: %w", api.ErrUnavailable, ctx.Err())
	case <-p.self.ctx.Done():
		return fmt.Errorf("%w: the coordinator has stopped", api.ErrUnavailable)
	}
	old, silent := make([]string, len(replicas)), make([]string, len(replicas))
	var asking sync.WaitGroup
	for i, name := range replicas {
		if name == p.self.id {
			continue
		}
		asking.Go(func() {
			var c *wire.Checkup
			for c == nil && ctx.Err() == nil {
				once, cancel := context.WithTimeout(ctx, readersRetryInterval)
				c = p.ask(once, name, a)
				cancel()
			}
			if c == nil {
				silent[i] = name
			} else if c.LogVersion < version {
				old[i] = name
			}
		})
	}
	asking.Wait()
	none := func(s string) bool { return s == "" }
	old, silent = slices.DeleteFunc(old, none), slices.DeleteFunc(silent, none)
	if len(old)+len(silent) == 0 {
		return nil
	}
	why := fmt.Sprintf("this needs version %d of the coordinators' log, which not all of them are known to read. ",
		version)
	if len(old) > 0 {
		why += "Upgrade: " + strings.Join(old, ", ") + ". "
	}
	if len(silent) > 0 {
		why += "These do not answer, so start them, or upgrade them: " + strings.Join(silent, ", ") + ". "
	}
	return oldReplicasError{fmt.Errorf("%w: %sThen try again", api.ErrInvalid, why)}
}
