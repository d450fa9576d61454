package etcdreg

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/membership"
)

// Candidates returns the names of the zone's candidates, the leader included, sorted.
func (r *Registry) Candidates(ctx context.Context) ([]string, error) {
	resp, err := r.get(ctx, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("etcdreg candidates: %w", err)
	}
	var names []string
	for _, kv := range resp.Kvs {
		names = append(names, string(kv.Value))
	}
	slices.Sort(names)
	return slices.Compact(names), nil // a candidate that just lost its key may have two
}

// get reads the zone's keys.
func (r *Registry) get(ctx context.Context, which ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return hedged(ctx, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return r.client.Get(ctx, r.prefix, which...)
	})
}

func (r *Registry) revoke(ctx context.Context, lease clientv3.LeaseID) error {
	_, err := hedged(ctx, func(ctx context.Context) (*clientv3.LeaseRevokeResponse, error) {
		return r.client.Revoke(ctx, lease)
	})
	return err
}

// hedgeDelay is how long a server may take to respond before the request also goes to another one. maxHedged limits the
// attempts. All requests of a client share its rotation over the servers, so several attempts in a row can reach the
// same dead server. Ten attempts last for the 2 s in which a standby tries to depose its leader.
const (
	hedgeDelay = 200 * time.Millisecond
	maxHedged  = 10
)

// hedged returns the first response to an idempotent request. The client sends each request to the next server. If the
// machine of one has died, its connections stay open for seconds, and nothing responds.
func hedged[T any](ctx context.Context, send func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		v   T
		err error
	}
	responses := make(chan response, maxHedged)
	more := time.NewTicker(hedgeDelay)
	defer more.Stop()
	for sent := 0; ; {
		if sent < maxHedged {
			sent++
			go func() {
				v, err := send(ctx)
				responses <- response{v, err}
			}()
		}
		select {
		case a := <-responses:
			return a.v, a.err
		case <-more.C:
		}
	}
}

// Latest implements membership.Elector.
func (r *Registry) Latest(ctx context.Context) (api.Epoch, error) {
	defer r.requestRefresh()
	resp, err := r.get(ctx, clientv3.WithFirstCreate()...)
	if err != nil || len(resp.Kvs) == 0 {
		return api.Epoch{}, err
	}
	return api.Epoch{Generation: r.generation(), Revision: resp.Kvs[0].CreateRevision}, nil
}

// Depose implements membership.Elector. A lease has only one key, so revoking it cannot remove another leader's key.
func (r *Registry) Depose(ctx context.Context, l membership.Leadership) (bool, error) {
	defer r.requestRefresh()
	resp, err := r.get(ctx, clientv3.WithFirstCreate()...)
	if err != nil {
		return false, fmt.Errorf("etcdreg depose %s: %w", l.Leader, err)
	}
	if l.Epoch.Generation != r.generation() || len(resp.Kvs) == 0 ||
		resp.Kvs[0].CreateRevision != l.Epoch.Revision {
		return false, nil
	}
	err = r.revoke(ctx, clientv3.LeaseID(resp.Kvs[0].Lease))
	switch {
	case errors.Is(err, rpctypes.ErrLeaseNotFound): // another standby was faster
		return false, nil
	case err != nil:
		return false, fmt.Errorf("etcdreg depose %s: %w", l.Leader, err)
	}
	return true, nil
}
