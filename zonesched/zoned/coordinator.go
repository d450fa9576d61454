package zoned

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/messaging"
)

// controlTries limits how often a change is sent to the coordinator. It gives enough time to elect a raft leader.
// The request id makes repetitions harmless.
const (
	controlTries = 30
	controlPause = 200 * time.Millisecond
)

// Deploy commits a new version of a function, and returns when this zone knows it.
func (d *Daemon) Deploy(ctx context.Context, fn api.Function, requestID string) (uint64, error) {
	r, err := d.control(ctx, requestID, catalog.Command{Kind: catalog.PutFunction, RequestID: requestID, Function: &fn})
	if err != nil {
		return 0, err
	}
	return r.Version, d.Refresh(ctx, fn.ID(), r.Version, false)
}

// Delete removes a function, and returns when this zone no longer knows it. Running calls end normally.
func (d *Daemon) Delete(ctx context.Context, tenant, name, requestID string) error {
	cmd := catalog.Command{Kind: catalog.DeleteFunction, RequestID: requestID, Tenant: tenant, Name: name}
	if _, err := d.control(ctx, requestID, cmd); err != nil {
		return err
	}
	return d.Refresh(ctx, tenant+"/"+name, 0, true)
}

// control asks the coordinator's leader to commit a command.
func (d *Daemon) control(ctx context.Context, requestID string, cmd catalog.Command) (wire.Reply, error) {
	if err := cmd.Validate(); err != nil {
		return wire.Reply{}, err
	}
	raw, err := catalog.EncodeCommand(cmd)
	if err != nil {
		return wire.Reply{}, err
	}
	b, err := wire.Encode(&wire.Control{RequestID: requestID, Command: raw})
	if err != nil {
		return wire.Reply{}, err
	}
	var r wire.Reply
	for try := 0; try < controlTries; try++ {
		if r, err = d.controlOnce(ctx, b); err == nil && r.Code != api.CodeUnavailable {
			return r, cmd.ReplyError(r.Code, r.Message)
		}
		if errors.Is(err, api.ErrCutOff) {
			return r, err
		}
		if !pause(ctx, controlPause) {
			break
		}
	}
	if errors.Is(err, messaging.ErrNoResponders) {
		return r, fmt.Errorf("%w: the coordinator has no leader now, so nothing was saved; calls go on. "+
			"Try again in a few seconds, or check whether most coordinator replicas run", api.ErrUnavailable)
	}
	if err == nil {
		err = r.Code.Err(r.Message)
	}
	return r, fmt.Errorf("%w: coordinator: %w", api.ErrUnavailable, err)
}

func (d *Daemon) controlOnce(ctx context.Context, b []byte) (r wire.Reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	reply, err := d.requestHub(ctx, wire.SubjectControl, b)
	if err != nil {
		return r, err
	}
	return r, wire.Decode(reply, &r)
}

// requestHub sends a request to the coordinators, which are at the hub.
func (d *Daemon) requestHub(ctx context.Context, subject string, b []byte) ([]byte, error) {
	if d.deps.Linked != nil {
		if err := d.deps.Linked(ctx); err != nil {
			return nil, err
		}
	}
	return d.deps.Bus.Request(ctx, subject, b)
}

// pause waits for dur. It returns false if ctx ended first.
func pause(ctx context.Context, dur time.Duration) bool {
	t := time.NewTimer(dur)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Zones returns the coordinator's view of all zones.
func (d *Daemon) Zones(ctx context.Context) (json.RawMessage, error) {
	return d.askCoordinator(ctx, "status", "")
}

// Versions returns the versions of "tenant/name" that the coordinator keeps, oldest first. The last one is in use.
func (d *Daemon) Versions(ctx context.Context, id string) (versions []api.Function, err error) {
	raw, err := d.askCoordinator(ctx, "versions", id)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(raw, &versions); err != nil { // the previous release answers with its status instead
		return nil, fmt.Errorf("%w: this release of the coordinator cannot list versions", api.ErrUnavailable)
	}
	return versions, nil
}

func (d *Daemon) askCoordinator(ctx context.Context, kind, arg string) (json.RawMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	b, err := wire.Encode(&wire.Query{Kind: kind, Arg: arg, TakesZip: true})
	if err != nil {
		return nil, err
	}
	switch b, err = d.requestHub(ctx, wire.SubjectStatus, b); {
	case errors.Is(err, api.ErrCutOff):
		return nil, err
	case errors.Is(err, messaging.ErrNoResponders):
		return nil, fmt.Errorf("%w: the coordinator has no leader now: calls go on, deploys and settings wait",
			api.ErrUnavailable)
	case err != nil:
		return nil, fmt.Errorf("%w: coordinator: %w", api.ErrUnavailable, err)
	}
	return queryData(b)
}
