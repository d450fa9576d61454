package api

import (
	"crypto/sha256"
	"encoding/hex"
	"hash/fnv"
)

// Hash is FNV-1a, which never changes; 0 for the empty string.
func Hash(s string) uint64 {
	if s == "" {
		return 0
	}
	h := fnv.New64a()
	h.Write([]byte(s))
	return h.Sum64()
}

// ObjectMark is what an object adds to the checksum of a cache. The order of the objects does not matter. key is the
// hash of its key.
func ObjectMark(key uint64, bytes int64) uint64 {
	x := key ^ uint64(bytes)*0x9e3779b97f4a7c15 //nolint:gosec // only the bits count
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	return x ^ x>>31
}

// SHA256 returns the digest of b in lower-case hex, by which artifacts and parts of models are named.
func SHA256(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
