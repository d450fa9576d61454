package learner

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
)

// tablesVersion is the version of the encoding of Tables.
const tablesVersion = 1

// Tables encodes the statistics that a checkpoint of version 3 has no place for: routes, words and key ranks. They are
// stored beside the checkpoint, so that schedulers of earlier releases can still load that. At most MaxCheckpointBytes.
func (l *Learner) Tables() ([]byte, error) {
	w := newWriter(tablesVersion)
	l.writeTables(w)
	if w.err != nil {
		return nil, fmt.Errorf("learner tables: %w", w.err)
	}
	return w.buf.Bytes(), nil
}

func (l *Learner) writeTables(w *writer) {
	w.u64(l.cfg.Seed)
	writeTable(w, &l.routes.stats)
	writeTable(w, &l.routes.words)
}

// RestoreTables replaces the statistics that Tables encodes. They need not be from the same moment as the checkpoint.
// After an error, the learner is unchanged.
func (l *Learner) RestoreTables(b []byte) error {
	if len(b) > MaxCheckpointBytes {
		return fmt.Errorf("learner tables: %w: %d bytes, limit %d", api.ErrTooLarge, len(b), MaxCheckpointBytes)
	}
	r, routes := newReader(b, tablesVersion, tablesVersion), newRoutes()
	r.check(r.u64() == l.cfg.Seed, "seed of the tables")
	readTable(r, &routes.stats)
	readTable(r, &routes.words)
	if err := r.end(); err != nil {
		return fmt.Errorf("learner tables: %w", err)
	}
	routes.stats.notAfter(l.seq)
	routes.words.notAfter(l.seq)
	l.routes, l.last = routes, nil
	return nil
}

// notAfter limits the entries' sequence numbers to seq. Entries with higher ones would outlive those written next.
func (t *table[V]) notAfter(seq uint64) {
	for _, ch := range t.chunks {
		for i := 0; ch != nil && i < chunkSlots; i++ {
			ch.seqs[i] = min(ch.seqs[i], seq)
		}
	}
}
