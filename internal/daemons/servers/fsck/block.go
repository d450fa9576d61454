package fsck

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"github.com/minio/highwayhash"
)

// A block file is a series of records, in little-endian order:
//
//	size (4) | sequence (8) | time (8) | subject size (2) | subject | [headers size (4)] | data | checksum (8)
//
// The checksum covers sequence, time, subject and data.
const (
	headerBytes = 22
	sumBytes    = 8

	headersBit   = 1 << 31 // of the size: the data begins with headers
	erasedBit    = 1 << 63 // of the sequence: a placeholder for one or more deleted messages
	tombstoneBit = 1 << 62 // of the sequence: an earlier message was deleted

	sectorBytes = 512
)

var le = binary.LittleEndian

// newHash returns the hash function of the store or block with this name.
func newHash(name string) hash.Hash64 {
	key := sha256.Sum256([]byte(name))
	h, _ := highwayhash.New64(key[:]) // the key has the right size
	return h
}

// verified returns the content of a file that ends with its checksum, or nil if that is wrong.
func verified(name string, file []byte) []byte {
	end := len(file) - sumBytes
	if end < 0 {
		return nil
	}
	h := newHash(name)
	h.Write(file[:end])
	if h.Sum64() != le.Uint64(file[end:]) {
		return nil
	}
	return file[:end]
}

type record struct {
	size     int
	seq, sum uint64
	data     []byte
}

// claimedSize returns the size in the header at the start of buf, or 0 if there is no whole header.
func claimedSize(buf []byte) int {
	if len(buf) < headerBytes {
		return 0
	}
	return int(le.Uint32(buf) &^ headersBit)
}

// parseRecord returns the record at the start of buf, if it is valid.
func parseRecord(buf []byte, h hash.Hash64) (_ record, valid bool) {
	size := claimedSize(buf)
	if size < headerBytes+sumBytes || size > len(buf) {
		return record{}, false
	}
	body, subjectSize := buf[headerBytes:size-sumBytes], int(le.Uint16(buf[20:]))
	if subjectSize > len(body) {
		return record{}, false
	}
	r := record{size: size, seq: le.Uint64(buf[4:]), sum: le.Uint64(buf[size-sumBytes:]), data: body[subjectSize:]}
	if le.Uint32(buf)&headersBit != 0 {
		if len(r.data) < 4 || int64(le.Uint32(r.data)) > int64(len(r.data)-4) {
			return record{}, false
		}
		r.data = r.data[4:]
	}
	h.Reset()
	h.Write(buf[4:20])
	h.Write(body[:subjectSize])
	h.Write(r.data)
	return r, h.Sum64() == r.sum
}

// block summarizes a block file up to its first invalid record.
type block struct {
	number      int
	size, valid int // bytes of the file, and of the records before the first invalid one
	// first and last are the sequences of its messages, or 0. end is the highest sequence of any record.
	first, last, end uint64
	tombstones       bool
	lastSum          uint64
	// torn: the invalid record is the last one, as after an interrupted append.
	torn bool
	// hole: the invalid record has a sector of zeros, as after a power cut before a sync.
	hole       bool
	compressed bool
	pending    operations // in a raft log: those after the snapshot
}

// scan fills b from the content of its file. log is nil in a stream.
func (b *block) scan(buf []byte, h hash.Hash64, log *raftLog) {
	b.size = len(buf)
	for b.valid < b.size {
		rest := buf[b.valid:]
		r, valid := parseRecord(rest, h)
		if !valid {
			claimed := min(claimedSize(rest), len(rest))
			b.hole = claimed == 0 || bytes.Contains(rest[:min(claimed+sectorBytes, len(rest))], make([]byte, sectorBytes))
			b.torn = isTorn(rest, h)
			b.compressed = b.valid == 0 && bytes.HasPrefix(buf, []byte("cmp"))
			return
		}
		b.valid += r.size
		b.lastSum = r.sum
		b.tombstones = b.tombstones || r.seq&tombstoneBit != 0
		b.end = max(b.end, r.seq&^(erasedBit|tombstoneBit))
		if r.seq&(erasedBit|tombstoneBit) != 0 {
			continue
		}
		if b.first == 0 {
			b.first = r.seq
		}
		b.last = r.seq
		if log != nil && r.seq > log.snapshotIndex {
			b.pending.count(r.data)
		}
	}
}

// isTorn reports whether no valid record follows the invalid one at the start of rest. Its size may be what is wrong,
// so isTorn also looks for a record that ends with the file.
func isTorn(rest []byte, h hash.Hash64) bool {
	for at := 1; at < len(rest); at++ {
		if at != claimedSize(rest) && claimedSize(rest[at:]) != len(rest)-at {
			continue
		}
		if _, valid := parseRecord(rest[at:], h); valid {
			return false
		}
	}
	return true
}
