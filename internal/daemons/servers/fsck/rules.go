package fsck

import (
	"maps"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// Raft logs, and streams without one, sync each write. A replicated stream syncs only before its log takes a snapshot.
// After a crash, the server truncates that stream to the snapshot and replays the log.

// allSynced is the last durable sequence of a store that syncs each write.
const allSynced = math.MaxUint64

// judge fills r.Damage.
func (r *Replica) judge() {
	var own []*store // the stream's logs; several only while the number of replicas changes
	for _, l := range r.logs {
		if l.config.Metadata["type"] == "stream" {
			own = append(own, l)
		}
		if !l.skipped {
			l.checkRecords(allSynced)
			l.checkLog()
		}
	}
	if r.Replicas == 0 && len(r.logs) == 0 {
		r.Replicas = 1
	}
	if s := r.stream; s != nil && !s.skipped {
		s.checkSeal()
		switch {
		case s.config.Replicas <= 1:
			s.checkRecords(allSynced)
		case len(own) == 1 && !own[0].skipped && own[0].log.state != nil:
			s.checkRecords(own[0].log.state.LastSeq)
			s.checkAgainst(own[0])
		default:
			s.checkRecords(0)
		}
	}
	for _, s := range r.stores() {
		if s.damage != "" && s.log != nil {
			r.Damage = append(r.Damage, "raft log "+s.name()+": "+s.damage)
		} else if s.damage != "" {
			r.Damage = append(r.Damage, s.damage)
		}
	}
}

// checkSeal finds any loss since a graceful shutdown.
func (s *store) checkSeal() {
	for _, number := range slices.Sorted(maps.Keys(s.sealed)) {
		i, found := slices.BinarySearchFunc(s.blocks, number, func(b block, n int) int { return b.number - n })
		switch {
		case !found:
			s.report("%s is missing", blockFile(number))
		case s.blocks[i].size < s.sealed[number]:
			s.report("%s has %d of %d bytes", blockFile(number), s.blocks[i].size, s.sealed[number])
		case s.blocks[i].valid < s.sealed[number]:
			s.reportInvalid(s.blocks[i])
		}
	}
}

func (s *store) reportInvalid(b block) {
	s.report("%s has an invalid record at byte %d", blockFile(b.number), b.valid)
}

// checkRecords finds invalid records and a lost end. Records up to the sequence synced were durable.
func (s *store) checkRecords(synced uint64) {
	var end, lastSum uint64
	for i, b := range s.blocks {
		end, lastSum = max(end, b.end), b.lastSum
		interrupted := b.torn && i == len(s.blocks)-1
		replayed := end >= synced && (b.torn || b.hole)
		if b.valid < b.size && !interrupted && !replayed {
			s.reportInvalid(b)
		}
	}
	// Neither bound is proof alone. The index may be ahead of unsynced blocks, and a replica that catches up stores the
	// leader's snapshot before the messages.
	recorded := min(s.indexEnd, synced)
	endsAsIndexed := lastSum != 0 && lastSum == s.indexSum // compaction may have dropped the highest sequence
	if end < recorded && !endsAsIndexed {
		s.report("it ends at sequence %d, but has recorded %d", end, recorded)
	}
}

// checkLog finds gaps in a raft log, which has all entries after its snapshot.
func (s *store) checkLog() {
	have, want := s.log.snapshotIndex, s.log.committed
	for _, b := range s.blocks {
		if b.first <= have+1 {
			have = max(have, b.last)
		}
		want = max(want, b.end)
		if b.tombstones && s.log.snapshotIndex == 0 { // only a snapshot makes the server delete entries
			s.report("its snapshot is missing")
		}
	}
	if have < want {
		s.report("entry %d is missing", have+1)
	}
}

// checkAgainst compares a stream with its raft log. Its messages must follow from the snapshot and later operations.
func (s *store) checkAgainst(l *store) {
	c, state, pending := &s.config, l.log.state, l.pending()
	if c.Mirror != nil || c.FirstSeq > 0 || c.AllowMsgTTL || c.Retention == server.InterestPolicy {
		return // other programs' streams, whose sequences follow other rules
	}
	dropsOldest := c.MaxAge > 0 || c.Discard == server.DiscardOld
	var last, missing uint64
	for _, b := range s.blocks {
		if b.first > last+1 && (last > 0 || !dropsOldest) {
			missing += countMessages(state, last+1, b.first-1)
		}
		last = max(last, b.last)
	}
	if last > state.LastSeq+pending.stores {
		l.report("it ends before message %d of its stream", last)
	}
	// The server deletes an empty block without a trace. So a gap is damage only if the log cannot explain it.
	removable := pending.deletes
	if c.MaxMsgsPer > 0 {
		removable += pending.stores
	} else if c.AllowRollup {
		removable += pending.stores - pending.chunks
	}
	if pending.purges == 0 && missing > removable {
		s.report("%d messages are missing between its blocks", missing)
	}
}

// countMessages returns how many messages of a snapshot have a sequence from first to last.
func countMessages(state *server.StreamReplicatedState, first, last uint64) uint64 {
	first, last = max(first, state.FirstSeq), min(last, state.LastSeq)
	if first > last {
		return 0
	}
	var deleted uint64
	for _, d := range state.Deleted {
		from, to, n := d.State()
		switch {
		case to < first || from > last:
		case n == to-from+1: // a run, which may be very long
			deleted += min(to, last) - max(from, first) + 1
		default:
			for seq := range d.Range {
				if first <= seq && seq <= last {
					deleted++
				}
			}
		}
	}
	all := last - first + 1
	return all - min(deleted, all)
}
