package learner

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

const (
	// averagesFormat is the first byte of encoded Averages. Earlier releases treat them as a tree of a newer format,
	// and skip them if they have at most MaxTreeBytes.
	averagesFormat = 64
	// maxExportFunctions keeps Averages below MaxTreeBytes. A zone with more functions exports those that ran last.
	maxExportFunctions = 360
	// exportSamples is how many calls of a function a zone must have run before it exports its averages.
	exportSamples = 10
)

// Averages are the averages of a zone's functions, as zones exchange them (docs/internals/forest-format.md). They are
// immutable, and have passed all checks.
type Averages struct {
	zone   string
	digest string
	raw    []byte
	fns    []sharedFn // ordered by ID
}

// fixed is a fixed-point number in steps of 1/256.
type fixed int16

const (
	fixedOne fixed = 256
	// unknown stands for a time that was not measured.
	unknown fixed = math.MinInt16
)

func toFixed(x float64, lo, hi fixed) fixed {
	return fixed(min(max(math.Round(x*float64(fixedOne)), float64(lo)), float64(hi)))
}

func (x fixed) float() float32 { return float32(x) / float32(fixedOne) }

func (x fixed) within(lo, hi fixed) bool { return lo <= x && x <= hi }

// Limits of the numbers in a sharedFn.
const (
	maxSharedLnMs  = 20 * fixedOne
	maxSharedSize  = 64 * fixedOne
	maxSharedSlope = 2 * fixedOne
	maxSharedDev   = 4 * fixedOne
)

// sharedFn has the averages of one function. Its fields are exported only for encoding/binary.
type sharedFn struct {
	ID uint64
	// Size and SizeVariance describe log2(1+input bytes). Slope is that of ln run time over it.
	Size, SizeVariance, Slope fixed
	// Spread and Dev are those of fnStat.
	Spread, Dev fixed
	// Init is ln ms from each sandbox state, or unknown.
	Init [api.SandboxWarm]fixed
	// On is ordered by class. Unused elements come last, with the run time unknown.
	On [fnClasses]sharedRun
}

// sharedRun is the ln run time in ms on a class, for inputs of the mean size.
type sharedRun struct {
	Class uint8
	Run   fixed
}

// runs returns the used elements of On.
func (f *sharedFn) runs() []sharedRun {
	n := 0
	for n < len(f.On) && f.On[n].Run != unknown {
		n++
	}
	return f.On[:n]
}

// setRuns sets On to the first run times that fit.
func (f *sharedFn) setRuns(runs []sharedRun) {
	for i := copy(f.On[:], runs); i < len(f.On); i++ {
		f.On[i] = sharedRun{Run: unknown}
	}
}

// sharedID identifies a function between zones. The keys of the tables cannot: they depend on a zone's secret seed.
// Without a secret, only a cryptographic hash keeps a tenant from choosing a name that collides with another's.
func sharedID(function string) uint64 {
	var buf [2*api.MaxNameLen + 1]byte
	sum := sha256.Sum256(append(buf[:0], function...))
	return max(binary.LittleEndian.Uint64(sum[:]), 1)
}

// Digest returns the SHA-256 of the encoding, in hex.
func (a *Averages) Digest() string { return a.digest }

// Zone returns the zone that measured the averages.
func (a *Averages) Zone() string { return a.zone }

// ExportAverages returns the averages of the functions that this zone has run often enough, or nil if there are none.
// It does not change the learner.
func (l *Learner) ExportAverages() *Averages {
	_, keys, seqs := tableIndex(&l.speeds)
	order := make([]int, len(keys))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(seqs[b], seqs[a]) })
	var fns []sharedFn
	for _, i := range order {
		st := l.fns.get(keys[i])
		if st == nil || st.Count < exportSamples || len(fns) == maxExportFunctions {
			continue
		}
		if f := exportFn(st, l.speeds.get(keys[i]), &l.classes); len(f.runs()) > 0 {
			fns = append(fns, f)
		}
	}
	slices.SortStableFunc(fns, compareIDs)
	a, err := DecodeAverages(encodeAverages(l.cfg.Zone, fns)) // check them as their receiver will
	if err != nil {
		return nil
	}
	return a
}

func compareIDs(a, b sharedFn) int { return cmp.Compare(a.ID, b.ID) }

func exportFn(st *fnStat, sp *fnSpeeds, zone *classSpeeds) sharedFn {
	f := sharedFn{
		ID:           sp.ID,
		Size:         toFixed(float64(st.SizeX), 0, maxSharedSize),
		SizeVariance: toFixed(float64(st.SizeXX-st.SizeX*st.SizeX), 0, maxSharedSize),
		Slope:        toFixed(st.slope(), -maxSharedSlope, maxSharedSlope),
		Spread:       toFixed(float64(st.Spread), 0, maxSharedDev),
		Dev:          toFixed(float64(st.Dev.Mean), 0, maxSharedDev),
	}
	for s := range f.Init {
		if f.Init[s] = unknown; st.Init[s].N > 0 {
			f.Init[s] = toFixed(float64(st.Init[s].Mean), 0, maxSharedLnMs)
		}
	}
	var runs []sharedRun
	for _, on := range sp.On[:sp.Len] {
		if on.Ran {
			runs = append(runs, sharedRun{on.Class, toFixed(float64(st.SizeY)+sp.of(zone, on.Class), 0, maxSharedLnMs)})
		}
	}
	slices.SortFunc(runs, func(a, b sharedRun) int { return cmp.Compare(a.Class, b.Class) })
	f.setRuns(runs)
	return f
}

func encodeAverages(zone string, fns []sharedFn) []byte {
	w := newWriter(averagesFormat)
	w.str(zone)
	w.pack(fns)
	return w.buf.Bytes() // after an error, they do not decode
}

// EncodeAverages returns a's encoding. Do not modify it.
func EncodeAverages(a *Averages) []byte { return a.raw }

// IsAverages reports whether an object of the shared model has averages, in the format that this release reads.
func IsAverages(b []byte) bool { return len(b) > 0 && b[0] == averagesFormat }

// DecodeAverages decodes and checks averages from an untrusted source.
func DecodeAverages(b []byte) (*Averages, error) {
	r := newReader(b, averagesFormat)
	a := &Averages{zone: r.str(api.MaxNameLen), fns: unpack[sharedFn](r, maxExportFunctions)}
	r.check(len(a.fns) > 0 && api.CheckName("zone", a.zone) == nil, "zone or number of functions")
	for i := range a.fns {
		r.check(a.fns[i].valid() && (i == 0 || a.fns[i-1].ID < a.fns[i].ID), "function")
	}
	err := r.end()
	if err == nil {
		if a.raw = encodeAverages(a.zone, a.fns); !bytes.Equal(a.raw, b) {
			err = fmt.Errorf("%w: not the canonical encoding", api.ErrInvalid)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("learner decode averages: %w", err)
	}
	a.digest = api.SHA256(b)
	return a, nil
}

func (f *sharedFn) valid() bool {
	runs := f.runs()
	ok := len(runs) > 0 && f.Size.within(0, maxSharedSize) && f.SizeVariance.within(0, maxSharedSize) &&
		f.Slope.within(-maxSharedSlope, maxSharedSlope) && f.Spread.within(0, maxSharedDev) &&
		f.Dev.within(0, maxSharedDev)
	for _, ms := range f.Init {
		ok = ok && (ms == unknown || ms.within(0, maxSharedLnMs))
	}
	for i, on := range runs {
		ok = ok && on.Class < api.MaxBins && on.Run.within(0, maxSharedLnMs) && (i == 0 || runs[i-1].Class < on.Class)
	}
	return ok
}
