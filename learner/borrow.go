package learner

import (
	"cmp"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

const (
	// borrowedSamples is how many samples borrowed averages count as. borrowedWeight is the same for an offset. It is
	// below stableWeight, so a borrowed offset decays unless calls confirm it.
	borrowedSamples, borrowedWeight = 3, 1.5
	// A function does not start from averages that miss its first call by more than 1 + borrowedSpreads times their
	// spread, or by more than maxBorrowedError, in ln units.
	borrowedSpreads, maxBorrowedError = 2, 3
	// newZoneSamples is the number of samples up to which a zone borrows the offsets of classes.
	newZoneSamples = 200
)

// shared has the averages of the shared model. It is immutable.
type shared struct {
	from []*Averages
	fns  []sharedFn // the medians of from, ordered by ID
}

// Borrow replaces the averages of the shared model, of which it takes at most maxPoolAverages. A function with few
// samples in this zone starts from them. Other functions are not affected. It counts as a record.
func (l *Learner) Borrow(all []*Averages) {
	l.seq++
	l.last = nil
	if l.cfg.Without.has(PartSharedAverages) {
		return
	}
	l.shared = combine(all[:min(len(all), maxPoolAverages)])
	if l.usable >= newZoneSamples {
		return
	}
	for class, o := range l.shared.classSpeeds() {
		if o.Weight > 0 && l.classes[class].Weight <= borrowedWeight {
			l.classes[class] = o
		}
	}
}

// combine takes the median of each number over the zones that know it. So two zones outvote one that is wrong.
func combine(from []*Averages) shared {
	var all []sharedFn
	for _, a := range from {
		all = append(all, a.fns...)
	}
	slices.SortStableFunc(all, compareIDs)
	s := shared{from: slices.Clone(from)}
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].ID == all[0].ID {
			n++
		}
		s.fns, all = append(s.fns, medianFn(all[:n])), all[n:]
	}
	return s
}

func medianFn(zones []sharedFn) sharedFn {
	median := func(of func(*sharedFn) fixed) fixed {
		known := make([]fixed, 0, maxPoolAverages)
		for i := range zones {
			if x := of(&zones[i]); x != unknown {
				known = append(known, x)
			}
		}
		if len(known) == 0 {
			return unknown
		}
		slices.Sort(known)
		lo, hi := known[(len(known)-1)/2], known[len(known)/2]
		return lo + (hi-lo)/2
	}
	m := sharedFn{
		ID:           zones[0].ID,
		Size:         median(func(f *sharedFn) fixed { return f.Size }),
		SizeVariance: median(func(f *sharedFn) fixed { return f.SizeVariance }),
		Slope:        median(func(f *sharedFn) fixed { return f.Slope }),
		Spread:       median(func(f *sharedFn) fixed { return f.Spread }),
		Dev:          median(func(f *sharedFn) fixed { return f.Dev }),
	}
	for s := range m.Init {
		m.Init[s] = median(func(f *sharedFn) fixed { return f.Init[s] })
	}
	var runs []sharedRun
	for i := range zones {
		for _, on := range zones[i].runs() {
			if !slices.ContainsFunc(runs, func(r sharedRun) bool { return r.Class == on.Class }) {
				run := median(func(f *sharedFn) fixed { return f.runAt(on.Class, m.Size) })
				runs = append(runs, sharedRun{on.Class, run})
			}
		}
	}
	m.setRuns(runs)
	return m
}

// runAt returns the ln run time on a class for inputs of another size, or unknown.
func (f *sharedFn) runAt(class uint8, size fixed) fixed {
	for _, on := range f.runs() {
		if on.Class == class {
			bySize := clamp(f.Slope.float()*(size-f.Size).float(), maxSizeEffect)
			return toFixed(float64(on.Run.float()+bySize), 0, maxSharedLnMs)
		}
	}
	return unknown
}

// find returns the averages of a function, or nil.
func (s *shared) find(id uint64) *sharedFn {
	i, ok := slices.BinarySearchFunc(s.fns, id, func(f sharedFn, id uint64) int { return cmp.Compare(f.ID, id) })
	if !ok {
		return nil
	}
	return &s.fns[i]
}

// classSpeeds fits the offsets of classes to the functions that ran on several, by alternating least squares.
func (s *shared) classSpeeds() (zone classSpeeds) {
	const rounds = 4
	for range rounds {
		var sum, n [api.MaxBins]float32
		for i := range s.fns {
			if runs := s.fns[i].runs(); len(runs) > 1 {
				own := ownOffsets(runs, &zone)
				for k, on := range runs {
					sum[on.Class] += own[k]
					n[on.Class]++
				}
			}
		}
		for class := range zone {
			if n[class] > 0 {
				zone[class] = offset{clamp(zone[class].Mean+sum[class]/n[class], maxOffset), borrowedWeight}
			}
		}
	}
	return zone
}

// ownOffsets returns the differences between run times that the offsets of their classes do not explain.
func ownOffsets(runs []sharedRun, zone *classSpeeds) (own [fnClasses]float32) {
	var mean float32
	for k, on := range runs {
		own[k] = on.Run.float() - zone[on.Class].Mean
		mean += own[k] / float32(len(runs))
	}
	for k := range runs {
		own[k] = clamp(own[k]-mean, maxOffset)
	}
	return own
}

// start replaces what st and sp know about run times by f, as if borrowedSamples calls had measured it.
func (f *sharedFn) start(st *fnStat, sp *fnSpeeds, zone *classSpeeds) {
	runs := f.runs()
	own, share := ownOffsets(runs, zone), 1/float32(len(runs))
	*sp = fnSpeeds{ID: f.ID} // without Runs, the first call replaces the shares
	var mean float32
	for k, on := range runs {
		sp.On[k] = onClass{Class: on.Class, Share: share, Own: offset{own[k], borrowedWeight}}
		sp.Len++
		mean += share * on.Run.float()
	}
	size, variance := f.Size.float(), f.SizeVariance.float()
	st.Fast, st.Slow, st.Spread, st.Dev = mean, mean, f.Spread.float(), cell{borrowedSamples, f.Dev.float()}
	st.SizeN, st.SizeX, st.SizeY, st.SizeXX = borrowedSamples, size, mean, size*size+variance
	st.SizeXY = size*mean + f.Slope.float()*(variance+sizeRidge/borrowedSamples)
}

// startFromShared lets a function with few samples start from the shared averages, unless this call, whose ln run time
// is run, contradicts them. Times of cold starts are not kept: a zone may never measure some sandbox states, and could
// not correct them.
func (l *Learner) startFromShared(s *api.Sample, st *fnStat, sp *fnSpeeds, run float64) {
	if st.SizeN >= borrowedSamples {
		return
	}
	f := l.shared.find(sp.ID)
	if f == nil || f.runAt(classOfRow(&s.Echo), f.Size) == unknown { // other hardware's times would outweigh its own
		return
	}
	stat, speeds := *st, fnSpeeds{}
	f.start(&stat, &speeds, &l.classes)
	err := run - float64(stat.SizeY) - stat.bySize(s.Echo.InputBytes) - speeds.of(&l.classes, classOfRow(&s.Echo))
	if math.Abs(err) <= min(1+borrowedSpreads*float64(stat.Spread), maxBorrowedError) {
		*st, *sp = stat, speeds
		l.borrowed++
	}
}

// borrowedStats has the statistics of a function that only other zones have run.
type borrowedStats struct {
	stat   fnStat
	speeds fnSpeeds
}

// statsOf returns what is known about a function. st is nil if that is nothing. Before the function's first run time,
// they are the shared averages, which are put into buf.
func (f *Forest) statsOf(fn uint64, name string, buf *borrowedStats) (st *fnStat, sp *fnSpeeds) {
	if st, sp = f.fns.get(fn), f.speeds.get(fn); sp == nil {
		sp = &noSpeeds
	}
	if st != nil && st.SizeN > 0 || len(f.shared.fns) == 0 {
		return st, sp
	}
	from := f.shared.find(sharedID(name))
	if from == nil {
		return st, sp
	}
	from.start(&buf.stat, &buf.speeds, &f.classes)
	if st != nil && st.Init != [sandboxStates]cell{} { // it has started here, without a call
		buf.stat.Init = st.Init
		return &buf.stat, &buf.speeds
	}
	for s, ms := range from.Init {
		if ms != unknown {
			buf.stat.Init[s] = cell{borrowedSamples, ms.float()}
		}
	}
	return &buf.stat, &buf.speeds
}
