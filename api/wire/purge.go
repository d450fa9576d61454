package wire

// MaxDeletions limits Purge.Tenants. The leader sends those in progress, and then the latest ones.
const MaxDeletions = 1024

// Purge tells a node to remove what it has of deleted tenants. The node sends a Reply, which has the code unavailable
// while something is left. It ignores deletions that it has completed, so the leader may repeat them.
type Purge struct {
	Tenants []Deletion `msgpack:"t"`
}

// Deletion is the latest deletion of a tenant.
type Deletion struct {
	Tenant string `msgpack:"t"`
	// DeletedMs is that of its api.Account.
	DeletedMs int64 `msgpack:"d"`
	// Recreated: the name belongs to a new tenant, whose calls must continue.
	Recreated bool `msgpack:"r,omitempty"`
}
