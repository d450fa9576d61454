package etcdreg

import (
	"context"
	"fmt"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// An empty etcd counts revisions from the start, so the rest of the cluster would ignore the leaders of a site with a
// new disk. With Config.NextGeneration, the first candidate at an empty etcd therefore stores a generation above all
// that the site has had. Each candidate reads it before it campaigns, also one that has outlived the old etcd.

// emptyRevision is that of an etcd to which nothing was ever written.
const emptyRevision = 1

// generationTimeout limits loadGeneration, which may cross a slow link.
const generationTimeout = 15 * time.Second

func (r *Registry) generation() uint64 { return max(r.cfg.Generation, r.stored.Load()) }

// loadGeneration reads the stored generation, and at an empty etcd first chooses it.
func (r *Registry) loadGeneration(ctx context.Context) error {
	if r.cfg.NextGeneration == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, generationTimeout)
	defer cancel()
	key := r.cfg.Prefix + ".generation" // outside of all zones' prefixes
	found, err := hedged(ctx, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return r.client.Get(ctx, key)
	})
	if err != nil {
		return err
	}
	if found.Header.Revision == emptyRevision {
		next, err := r.cfg.NextGeneration(ctx)
		if err != nil {
			return fmt.Errorf("the site's first start needs its link: %w", err)
		}
		unset := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
		_, err = hedged(ctx, func(ctx context.Context) (*clientv3.TxnResponse, error) {
			return r.client.Txn(ctx).If(unset).Then(clientv3.OpPut(key, strconv.FormatUint(next, 10))).Commit()
		})
		if err != nil {
			return err
		}
		return r.loadGeneration(ctx) // another candidate may have been faster
	}
	if len(found.Kvs) == 0 { // 0.7.0 has created this etcd
		return nil
	}
	stored, err := strconv.ParseUint(string(found.Kvs[0].Value), 10, 64)
	r.stored.Store(stored)
	return err
}
