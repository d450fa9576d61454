package wire

import "github.com/rubato-faas/rubato/api"

// SubjectUp is for frames from a joined site to the hub server that holds its link. It is in the link's account.
func SubjectUp(server string) string { return "rb.up." + server }

// SubjectDown is for frames in the other direction.
func SubjectDown(server string) string { return "rb.down." + server }

// SubjectObjects is for an ObjectRequest to a site, or to api.HubName. No zone can have its third word as its name.
func SubjectObjects(site string) string { return "rb.x._objects." + site }

// Frame is all that crosses the link of a joined site: a message, a reply, or the list of peers.
type Frame struct {
	// Subject is empty in a reply.
	Subject string `msgpack:"s,omitempty"`
	// Ticket is set in a request, and comes back in its reply. Only its sender reads it.
	Ticket []byte `msgpack:"t,omitempty"`
	// Data is empty in a reply that means "no responders".
	Data []byte `msgpack:"d,omitempty"`
	// Peers are the zones of the hub and the regions.
	Peers []string `msgpack:"p,omitempty"`
	// Metered asks the hub to leave out repeated reports, and with Peers confirms that.
	Metered bool `msgpack:"mt,omitempty"`
}

// Bucket names one of a site's buckets.
type Bucket string

// The buckets.
const (
	BucketObjects Bucket = "objects"
	BucketResults Bucket = "results"
	BucketModels  Bucket = "models"
)

// MaxObjectData limits the Data of an ObjectRequest and an ObjectReply. No chunk is larger.
const MaxObjectData = 768 << 10

// ObjectRequest reads or writes an object across the link of a joined site. With only a key, it reads the metadata.
type ObjectRequest struct {
	Bucket Bucket `msgpack:"b"`
	Key    string `msgpack:"k"`
	// Chunks is how many chunks to read at most, after the Cursor of the previous reply.
	Chunks int    `msgpack:"n,omitempty"`
	Cursor uint64 `msgpack:"cu,omitempty"`
	// Length, unless 0, asks for only so many bytes of the chunks, from Offset on.
	Offset int `msgpack:"of,omitempty"`
	Length int `msgpack:"ln,omitempty"`
	// Data is a whole object to store.
	Data []byte `msgpack:"d,omitempty"`
}

// ObjectReply is the reply to ObjectRequest. Bytes and Digest are those of the whole object.
type ObjectReply struct {
	Code     api.Code `msgpack:"c"`
	Message  string   `msgpack:"m,omitempty"`
	Bytes    int64    `msgpack:"b,omitempty"`
	Digest   string   `msgpack:"g,omitempty"`
	StoredMs int64    `msgpack:"t,omitempty"`
	Data     []byte   `msgpack:"d,omitempty"`
	Cursor   uint64   `msgpack:"cu,omitempty"`
	// Offset is where the next read continues in the chunk at Cursor.
	Offset int `msgpack:"of,omitempty"`
}
