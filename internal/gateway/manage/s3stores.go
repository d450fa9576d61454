package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fanout"
)

// checkS3 rejects an S3 store for a function whose connections cannot pass through a node's proxy.
func checkS3(f *api.Function) error {
	var why string
	switch {
	case f.S3 == "":
		return nil
	case f.Runtime == api.RuntimeWasm:
		why = "WASM modules have no network"
	case f.Network == api.NetworkNone:
		why = "with network none, the function cannot reach any store"
	case f.Network == api.NetworkHost:
		why = "with network host, its connections bypass the node's proxy"
	case f.Isolation == api.IsolationProcess || f.Isolation == api.IsolationLandlock:
		why = "with isolation " + f.Isolation + ", it shares the node's network, so its connections bypass the proxy"
	default:
		return nil
	}
	return fmt.Errorf(`%w: s3 store %s: no caching proxy is possible: %s. Change that, or remove the store (--s3 "")`,
		api.ErrInvalid, f.S3, why)
}

// unproxied returns a warning if no node that can run a function has a proxy for its S3 store. That is no error: the
// function reaches the store directly, and operators may add it later. If a zone does not reply, there is no warning.
func (z zones) unproxied(ctx context.Context, f *api.Function) (warnings []string) {
	if f.S3 == "" {
		return nil
	}
	names := f.Sites
	if len(names) == 0 || f.HasZonePattern() {
		others, err := z.admin.OtherZones(ctx)
		if err != nil {
			return nil
		}
		names = fanout.Only(append([]string{z.own}, others...)...).Among(f.Sites).Names
	}
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	var offered []string
	required := f.Requires()
	for _, zone := range names {
		nodes, err := z.admin.Nodes(ctx, zone)
		if err != nil {
			return nil
		}
		for i := range nodes {
			if stores, proxied := nodes[i].StoresFor(f.Tenant); nodes[i].Suits(f, &required) {
				if proxied && slices.Contains(stores, f.S3) {
					return nil
				}
				offered = append(offered, stores...)
			}
		}
	}
	why := "Add the store and this tenant to the nodes' setting s3_stores"
	if slices.Contains(offered, f.S3) {
		why = "The nodes that have the store cannot give sandboxes a private network; rubato doctor says why"
	} else if slices.Sort(offered); len(offered) > 0 {
		why += ", or use one of: " + strings.Join(slices.Compact(offered), ", ")
	}
	return []string{fmt.Sprintf("no node that can run %s offers the S3 store %s to tenant %s, so nothing is cached. %s",
		f.Name, f.S3, f.Tenant, why)}
}
