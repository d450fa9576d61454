package learner

import (
	"fmt"
	"math"
	"slices"
)

// tablesVersion is the version of the encoding of Tables.
const tablesVersion = 1

// Tables encodes the statistics that a checkpoint of version 3 has no fields for: routes, words, key ranks, speeds of
// hardware classes and shared averages. They are stored beside the checkpoint, which has no place
// for them. At most MaxCheckpointBytes.
func (l *Learner) Tables() ([]byte, error) {
	w := newWriter(tablesVersion)
	l.writeTables(w)
	return w.finish("tables", math.MaxInt)
}

func (l *Learner) writeTables(w *writer) {
	w.u64(l.cfg.Seed)
	writeTable(w, &l.routes.stats)
	writeTable(w, &l.routes.words)
	writeTable(w, &l.speeds)
	w.pack(l.classes[:])
	w.pack([]overlap{l.overlap})
	w.u64(l.borrowed)
	w.u64(uint64(len(l.shared.from)))
	for _, a := range l.shared.from {
		w.bytes(a.raw)
	}
}

// RestoreTables replaces the statistics that Tables encodes. They need not be from the same moment as the checkpoint.
// After an error, the learner is unchanged.
func (l *Learner) RestoreTables(b []byte) error {
	if err := checkSize("tables", b, MaxCheckpointBytes); err != nil {
		return err
	}
	r, next := newReader(b, tablesVersion), *l
	next.readTables(r)
	if err := r.end(); err != nil {
		return fmt.Errorf("learner tables: %w", err)
	}
	next.routes.stats.capSeqs(l.seq)
	next.routes.words.capSeqs(l.seq)
	next.speeds.capSeqs(l.seq)
	next.last = nil
	*l = next
	return nil
}

func (l *Learner) readTables(r *reader) {
	l.routes, l.speeds = newRoutes(), newTable[fnSpeeds](maxFunctions)
	r.check(r.u64() == l.cfg.Seed, "seed of the tables")
	readTable(r, &l.routes.stats)
	readTable(r, &l.routes.words)
	l.routes.stats.each(func(_ uint64, s *routeStat) { r.check(s.valid(), "statistics of a route") })
	l.routes.words.each(func(_ uint64, c *cell) { r.check(bounded(c.Mean), "offset of a word") })
	readTable(r, &l.speeds)
	l.speeds.each(func(_ uint64, s *fnSpeeds) { r.check(s.valid(), "speeds of a function") })
	readArray(r, l.classes[:])
	for _, o := range l.classes {
		r.check(o.valid(), "speed of a class")
	}
	l.overlap, l.borrowed = readValue[overlap](r), r.u64()
	r.check(max(l.overlap.Product.N, l.overlap.Square.N) < 1<<62, "overlap")
	var from []*Averages
	for range r.count(maxPoolAverages) {
		a, err := DecodeAverages(r.bytes(MaxTreeBytes))
		if err != nil {
			r.fail("%v", err)
			return
		}
		from = append(from, a)
	}
	l.shared = combine(from)
}

// bounded reports whether numbers are far from overflowing in a regression.
func bounded(xs ...float32) bool {
	return !slices.ContainsFunc(xs, func(x float32) bool { return x != clamp(x, 1e9) })
}

func (s *routeStat) valid() bool {
	ok := bounded(s.Run.Mean, s.Dev.Mean, s.Recent) && bounded(s.X[:]...) && bounded(s.XY[:]...) &&
		bounded(s.Slope[:]...)
	for i := range s.XX {
		ok = ok && bounded(s.XX[i][:]...) && s.XX[i][i] >= 0
	}
	for _, c := range s.ByRank {
		ok = ok && bounded(c.Mean)
	}
	return ok
}

// capSeqs limits the entries' sequence numbers to seq. Entries with higher ones would outlive those written next.
func (t *table[V]) capSeqs(seq uint64) {
	for _, ch := range t.chunks {
		for i := 0; ch != nil && i < chunkSlots; i++ {
			ch.seqs[i] = min(ch.seqs[i], seq)
		}
	}
}
