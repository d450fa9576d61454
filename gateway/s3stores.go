package gateway

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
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
