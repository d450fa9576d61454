package api

import "strings"

// Functions that opt in (Extras.S3) reach an S3 store through their node's caching proxy. Its entries are objects of
// the node's cache, like inputs. But nobody fetches them for a call, and a function never gets them as files.

// s3Prefix begins the keys of such objects. No input's key has a colon before its first slash.
const s3Prefix = "s3:"

// S3Key returns the key of an object of an S3 store in nodes' caches. Each tenant has its own entries. It is a hash, so
// names of objects stay out of reports.
func S3Key(tenant, store, bucket, key string) string {
	return s3Prefix + hashOf(tenant, store, bucket, key)
}

// IsS3Key reports whether a key is a result of S3Key.
func IsS3Key(key string) bool { return strings.HasPrefix(key, s3Prefix) }

// S3Use counts the reads of objects through the caching proxy. Each request is a hit or a miss, also for a range.
type S3Use struct {
	Hits   int64 `msgpack:"h,omitempty" json:"hits"`
	Misses int64 `msgpack:"m,omitempty" json:"misses"`
	// SavedBytes came from the cache, and DownloadedBytes from the store.
	SavedBytes      int64 `msgpack:"s,omitempty" json:"saved_bytes"`
	DownloadedBytes int64 `msgpack:"d,omitempty" json:"downloaded_bytes"`
}

// Add adds the counts of o.
func (u *S3Use) Add(o S3Use) {
	u.Hits, u.Misses = u.Hits+o.Hits, u.Misses+o.Misses
	u.SavedBytes, u.DownloadedBytes = u.SavedBytes+o.SavedBytes, u.DownloadedBytes+o.DownloadedBytes
}

// IsZero reports whether nothing was read.
func (u S3Use) IsZero() bool { return u == S3Use{} }
