package wire

import "github.com/rubato-faas/rubato/api"

const (
	// LargeBytes is the size from which the leader limits downloads of code, and names peers as sources.
	LargeBytes = 4_000_000
	// MaxDownloads limits Heartbeat.Downloads. A node ignores further orders.
	MaxDownloads = 256
)

// Download orders a node to fetch a function's artifact and layers. It takes no slot, and has no reply: heartbeats
// report it.
type Download struct {
	Epoch api.Epoch `msgpack:"e"`
	// ID tells this order from earlier ones for the same version and node.
	ID int64        `msgpack:"i"`
	Fn api.Function `msgpack:"f"`
	// Source is the node to fetch from, or nil for the object store. If it fails, the leader chooses again.
	Source *Peer `msgpack:"s,omitempty"`
	// MinMbps, if set, makes the node give up once the rest of a file would take longer than all of it at this speed.
	MinMbps float64 `msgpack:"mn,omitempty"`
}

// Peer is a node that serves its files to other nodes.
type Peer struct {
	Node    string `msgpack:"n"`
	Address string `msgpack:"a"` // HOST:PORT
	// Key is the SHA-256 of the certificate that the node has made at its start, in hex.
	Key string `msgpack:"k"`
}

// Permit allows one node to read some files of another.
type Permit struct {
	Epoch  api.Epoch `msgpack:"e"`
	Reader string    `msgpack:"r"` // Peer.Key
	Tenant string    `msgpack:"t"`
	// Artifact and Layers are digests, and Input is the key of an api.Object. Each may be empty.
	Artifact string   `msgpack:"a,omitempty"`
	Layers   []string `msgpack:"l,omitempty"`
	Input    string   `msgpack:"o,omitempty"`
}

// DownloadState is the state of a Download.
type DownloadState uint8

// All states but the first are final. Heartbeats repeat them for some seconds.
const (
	DownloadRunning DownloadState = iota
	DownloadDone
	// DownloadMissing: the object store lacks a file, so no other node would succeed.
	DownloadMissing
	// DownloadStalled: it has made no progress for too long, or was slower than Download.MinMbps.
	DownloadStalled
	DownloadFailed
)

// DownloadReport is what a node says about a Download.
type DownloadReport struct {
	ID       int64         `msgpack:"i"`
	Function string        `msgpack:"f"`           // Function.SandboxKey
	Source   string        `msgpack:"s,omitempty"` // Peer.Node
	State    DownloadState `msgpack:"st,omitempty"`
	Bytes    int64         `msgpack:"b,omitempty"` // received so far
}
