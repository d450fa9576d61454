package fsck

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/nats-io/nats-server/v2/server"
)

// raftLog is what a raft group stores beside its blocks. Each record of those has the sequence of its log index.
type raftLog struct {
	snapshotIndex uint64
	badSnapshot   bool
	// state is that of the group's stream at snapshotIndex. It is nil if the snapshot has anything else.
	state *server.StreamReplicatedState
	// committed is a lower bound of the commit index. Only MetaGroup records one.
	committed uint64
}

// readLog reads the commit index and the newest snapshot, which is:
//
//	term (8) | index (8) | size of peers (4) | peers | state | checksum (8)
func (s *store) readLog() error {
	if s.log == nil {
		return nil
	}
	file, err := s.readFile("commit.idx", new(bytes.Buffer))
	if err != nil {
		return err
	}
	if commit := verified(s.name(), file); len(commit) == 8 {
		s.log.committed = le.Uint64(commit)
	}
	var newest string
	for _, name := range glob(s.path(""), "snapshots/snap.*[0-9]") {
		var term, index uint64
		if _, err := fmt.Sscanf(name, "snapshots/snap.%d.%d", &term, &index); err == nil && index > s.log.snapshotIndex {
			newest, s.log.snapshotIndex = name, index
		}
	}
	if newest == "" {
		s.log.state = &server.StreamReplicatedState{}
		return nil
	}
	file, err = s.readFile(newest, new(bytes.Buffer))
	if err != nil {
		return err
	}
	const peersAt = 20
	snapshot := verified(s.name(), file)
	if len(snapshot) < peersAt || int64(le.Uint32(snapshot[16:])) > int64(len(snapshot)-peersAt) {
		s.log.badSnapshot = true
		s.report("%s has a bad checksum", newest)
		return nil
	}
	s.log.state, _ = server.DecodeStreamState(snapshot[peersAt+le.Uint32(snapshot[16:]):])
	return nil
}

// operations are upper bounds of what some entries of a raft log do to its stream.
type operations struct {
	stores  uint64 // messages added
	chunks  uint64 // those among them that are too large to be the metadata of an object
	deletes uint64 // single messages removed
	purges  uint64 // operations that remove any number
}

// A record of a raft log has a header, and then entries: size (4) | type (1) | operation (1) | arguments.
const (
	entriesAt   = 42
	normalEntry = 0
	purgeOp     = 5
	deleteOp    = 6

	minChunkBytes = 64 << 10
)

// metadataPurge matches the purge of one object's metadata, which is a single message. Each upload ends with one.
var metadataPurge = regexp.MustCompile(`"filter":"\$O\.[\w-]+\.M\.[\w=-]+"`)

// count adds the entries of a record.
func (o *operations) count(record []byte) {
	rest := record[min(entriesAt, len(record)):]
	for len(rest) > 4 && int64(le.Uint32(rest)) <= int64(len(rest)-4) {
		entry := rest[4 : 4+le.Uint32(rest)]
		rest = rest[4+len(entry):]
		switch {
		case len(entry) < 2 || entry[0] != normalEntry:
		case entry[1] == deleteOp, entry[1] == purgeOp && metadataPurge.Match(entry):
			o.deletes++
		case entry[1] == purgeOp:
			o.purges++
		case len(entry) >= minChunkBytes:
			o.stores++
			o.chunks++
		default:
			o.stores++
		}
	}
}

// pending returns the operations after the snapshot of a raft log.
func (s *store) pending() (sum operations) {
	for _, b := range s.blocks {
		sum.stores += b.pending.stores
		sum.chunks += b.pending.chunks
		sum.deletes += b.pending.deletes
		sum.purges += b.pending.purges
	}
	return sum
}
