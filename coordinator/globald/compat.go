package globald

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/setting"
)

// rejectScheduler logs and returns the error for a scheduler that is too old.
func (s *catalogService) rejectScheduler(who string) error {
	err := wire.TooOldError(who)
	s.rejections.Do(func() { s.self.log.Error("scheduler rejected", "err", err) })
	return err
}

// modelsVersion is the oldest version of the log whose backup commands know models.
const modelsVersion = 5

// errOldCommand is for a backup or a restore that does not know all that the catalog holds.
func errOldCommand(lost string) error {
	return fmt.Errorf("%w: this rubato command is older than the cluster, and would omit %s. Upgrade the command",
		api.ErrInvalid, lost)
}

// rejectionTenant is not a valid name, so it has no functions.
const rejectionTenant = "(rejected)"

// rejectBackup returns the reply to a pull whose sender would lose something of e.
//
// The commands of 0.3.0 and 0.4.0 do not read CatalogChanges.Message. But they query the versions of each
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

// upgradeSecret gives a secret to a catalog that has functions from releases up to 0.3.0. An empty catalog gets
// it with its first function, so that it is still empty for "rubato restore".
func (s *catalogService) upgradeSecret() {
	needed := false
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) { needed = !hasSecret(c) && len(c.Tenants()) > 0 })
	if err == nil && needed { // catalogChanged logs the error
		s.self.spawn(requestTimeout, s.ensureSecret)
	}
}

// addMarks gives a function that cmd creates the marks that all replicas can store. During an upgrade, the function is
// deployed without the others.
func (s *catalogService) addMarks(ctx context.Context, cmd *catalog.Command) {
	f := cmd.Function
	isNew := false
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) { isNew = c.Function(f.Tenant, f.Name) == nil })
	if err != nil || !isNew || f.IsModel() { // after an error, the commit fails too
		return
	}
	for _, mark := range setting.Marks { // the oldest first
		err := s.self.raft.MayWrite(ctx, mark.Log)
		if errors.Is(err, api.ErrInvalid) {
			s.self.warn("a new function is deployed without --"+mark.Key, "function", f.ID(), "err", err)
		}
		if err != nil {
			return
		}
		cmd.AddMark(mark.Key)
	}
}

// revokedMachine is the context key of a machine that is being revoked. checkReaders does not ask it: a stolen server
// never replies.
type revokedMachine struct{}

// Limits of checkReaders. A request can be lost while a replica starts, so it is retried.
const (
	readersTimeout       = 3 * time.Second
	readersRetryInterval = 500 * time.Millisecond
)

// checkReaders returns an error that names the replicas which do not say that they read a version of the log. A replica
// that is down is assumed to run a supported release.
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
		return fmt.Errorf("%w: the coordinator is busy", api.ErrUnavailable)
	case <-p.self.ctx.Done():
		return fmt.Errorf("%w: the coordinator has stopped", api.ErrUnavailable)
	}
	tooOld, old, silent := make([]string, len(replicas)), make([]string, len(replicas)), make([]string, len(replicas))
	var asking sync.WaitGroup
	for i, name := range replicas {
		if name == p.self.id || name == ctx.Value(revokedMachine{}) {
			continue
		}
		asking.Go(func() {
			var c *wire.HealthCheck
			for c == nil && ctx.Err() == nil {
				once, cancel := context.WithTimeout(ctx, readersRetryInterval)
				c = p.ask(once, name, a)
				cancel()
			}
			switch {
			case c == nil && version > wire.OldestLogVersion:
				silent[i] = name
			case c == nil:
			case c.LogVersion < wire.OldestLogVersion:
				tooOld[i] = name
			case c.LogVersion < version:
				old[i] = name
			}
		})
	}
	asking.Wait()
	none := func(s string) bool { return s == "" }
	if tooOld = slices.DeleteFunc(tooOld, none); len(tooOld) > 0 {
		return wire.TooOldError("coordinator " + tooOld[0])
	}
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
		why += "These do not reply, so start them, or upgrade them: " + strings.Join(silent, ", ") + ". "
	}
	return fmt.Errorf("%w: %sThen try again", api.ErrInvalid, why)
}
