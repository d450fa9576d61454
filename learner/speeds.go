package learner

import (
	"math"

	"github.com/rubato-faas/rubato/api"
)

// Averages account for the speed of hardware classes. The ln run time of a function on a class is
//
//	the function's mean + the offset of the class + the function's own offset on that class
//
// Offsets are learned only from differences between the classes that one function runs on. So a class does not look
// slow because it gets the long functions, and all offsets stay 0 in a zone with one class. A class is identified by
// its bin of api.NodeClass.

const (
	// fnClasses limits the classes on which a function has its own offset. Another one replaces the least used.
	fnClasses = 8
	// maxOffset limits an offset, in ln units.
	maxOffset = 2
	// An offset starts as if calls of this weight had measured 0. A call weighs at most 1.
	classPrior, fnPrior = .5, 1
	// classMemory and cellMemory limit the weight behind the offsets of classes and of functions.
	classMemory = 200
	// halfWeightSigma is the spread of run times at which a function's calls count half.
	halfWeightSigma = .5
	// An offset with less than stableWeight behind it decays with each call. Otherwise a class that looks slow after
	// one unlucky call, or by another zone's error, would never be tried again.
	stableWeight, decay = 2, 1. / 256
	// shiftDecay moves a function's mean slowly towards its run time on the classes that it uses.
	shiftDecay = 1. / 4096
)

// offset is a term of ln run time, and the weight of the calls behind it. Its fields are exported only for
// encoding/binary, like those of the following types.
type offset struct{ Mean, Weight float32 }

// classSpeeds has the offset of each class.
type classSpeeds [api.MaxBins]offset

// fnSpeeds has the offsets of one function.
type fnSpeeds struct {
	// ID identifies the function between zones (see sharedID).
	ID uint64
	// Shift keeps the meaning of the function's mean, and of its routes, while its calls move between classes.
	Shift float32
	// Dev is the mean absolute error of the predicted ln run time.
	Dev cell
	// Runs counts calls up to cellMemory. The first Len elements of On are used.
	Runs, Len uint8
	On        [fnClasses]onClass
}

// onClass is a function on one class.
type onClass struct {
	Class uint8
	Ran   bool    // in this zone; otherwise Own is borrowed
	Share float32 // of the function's recent calls
	Own   offset
}

// noSpeeds stands for a function that has not run.
var noSpeeds fnSpeeds

// meanOffset returns the mean of both offsets over the function's recent calls.
func (s *fnSpeeds) meanOffset(zone *classSpeeds) (sum float32) {
	for _, on := range s.On[:s.Len] {
		sum += on.Share * (zone[on.Class].Mean + on.Own.Mean)
	}
	return sum
}

// relative returns how much longer the function runs on a class than on those of its recent calls, in ln units.
func (s *fnSpeeds) relative(zone *classSpeeds, class uint8) float64 {
	sum := zone[class].Mean
	for i := range s.On[:s.Len] {
		if s.On[i].Class == class {
			sum += s.On[i].Own.Mean
		}
	}
	return float64(sum - s.meanOffset(zone))
}

// of returns what a class adds to the function's mean.
func (s *fnSpeeds) of(zone *classSpeeds, class uint8) float64 {
	return s.relative(zone, class) + float64(s.Shift)
}

// count records a call on a class, and returns the class's index in On. It hardly changes the results of the method of.
func (s *fnSpeeds) count(zone *classSpeeds, class uint8) int {
	before := s.meanOffset(zone)
	at, least := 0, 0
	for ; at < int(s.Len) && s.On[at].Class != class; at++ {
		if s.On[at].Share < s.On[least].Share {
			least = at
		}
	}
	if at == fnClasses {
		at, s.On[least] = least, onClass{Class: class, Share: s.On[least].Share}
	} else if at == int(s.Len) {
		s.On[at] = onClass{Class: class}
		s.Len++
	}
	s.Runs = min(s.Runs, cellMemory-1) + 1
	s.On[at].Ran = true
	for i := range s.On[:s.Len] {
		on := &s.On[i]
		if on.Share += (float32(bit(i == at)) - on.Share) / float32(s.Runs); on.Share < 1e-6 {
			on.Share = 0 // denormal numbers are slow
		}
	}
	s.Shift = clamp((s.Shift+s.meanOffset(zone)-before)*(1-shiftDecay), 2*maxOffset)
	return at
}

// learn learns from a call, for which count returned the index at. Its ln run time exceeded the prediction by err. The
// classes learn first, and the function's own offsets get what is left.
func (s *fnSpeeds) learn(zone *classSpeeds, at int, err float64) {
	err = clamp(err, maxOffset)
	noise := sigmaOf(&s.Dev) / halfWeightSigma
	weight := 1 / (1 + noise*noise)
	s.Dev.add(math.Abs(err))
	used, class := s.On[:s.Len], s.On[at].Class
	own := float64(used[at].Own.Mean) // what the function's own offsets added to the prediction
	for _, on := range used {
		own -= float64(on.Share * on.Own.Mean)
	}
	before := s.relative(zone, class)
	for i, on := range used {
		zone[on.Class].add(weight*(float64(bit(i == at))-float64(on.Share)), err+own, classPrior, classMemory)
	}
	err -= s.relative(zone, class) - before
	for i := range used {
		on := &used[i]
		on.Own.add(weight*(float64(bit(i == at))-float64(on.Share)), err, fnPrior, cellMemory)
		on.Own.decay()
	}
	for i := range zone {
		zone[i].decay()
	}
}

// add is a step of stochastic gradient descent. x is the weighted derivative of the prediction by this offset.
func (o *offset) add(x, err, prior, memory float64) {
	weight := min(float64(o.Weight)+math.Abs(x), memory)
	o.Mean, o.Weight = clamp(o.Mean+float32(x*err/(prior+weight)), maxOffset), float32(weight)
}

func (o *offset) decay() {
	if o.Mean == 0 || o.Weight >= stableWeight {
		return
	}
	if o.Mean *= 1 - decay; math.Abs(float64(o.Mean)) < 1e-6 {
		o.Mean = 0
	}
}

func clamp[F float32 | float64](x, limit F) F { return min(max(x, -limit), limit) }

func (o offset) valid() bool { return o.Mean == clamp(o.Mean, maxOffset) && o.Weight >= 0 }

func (s *fnSpeeds) valid() bool {
	ok := s.Len <= fnClasses && s.Shift == clamp(s.Shift, 2*maxOffset)
	for _, on := range s.On {
		ok = ok && on.Class < api.MaxBins && on.Share >= 0 && on.Share <= 1.001 && on.Own.valid()
	}
	return ok
}

// classEffects applies the speeds of one function to its averages.
type classEffects struct {
	speeds    *fnSpeeds
	zone      *classSpeeds
	overlap   float64              // the part of the effect that trees will add
	slowdowns [api.MaxBins]float32 // by class; 0: not computed yet
}

// runMs returns the average run time on a class, and the one that the trees correct.
func (e *classEffects) runMs(avg *averages, class uint8) (average, base float64) {
	if e.slowdowns[class] == 0 {
		e.slowdowns[class] = float32(math.Exp(e.speeds.of(e.zone, class)))
	}
	if average = avg.run * float64(e.slowdowns[class]); e.overlap == 0 {
		return average, average
	}
	return average, average * math.Exp(-e.overlap*e.speeds.relative(e.zone, class))
}

// classOfRow returns the class of the node that ran a sample.
func classOfRow(e *api.Echo) uint8 { return e.Bins[api.NodeClass] % api.MaxBins }

// learnSpeeds learns from a call whose ln run time is run. It returns that time without the effect of the class.
func (l *Learner) learnSpeeds(s *api.Sample, fn uint64, st *fnStat, run float64) float64 {
	sp, _ := l.speeds.edit(fn, l.seq)
	if sp.ID == 0 {
		sp.ID = sharedID(s.Echo.Function)
	}
	l.startFromShared(s, st, sp, run)
	class := classOfRow(&s.Echo)
	run -= sp.of(&l.classes, class)
	at := sp.count(&l.classes, class)
	mean, known := float64(st.SizeY), st.SizeN > 0
	if s.Sketch != nil || s.KeyRank != api.NoKey {
		r, byRoute := l.routes.predict(fn, s.Sketch)
		if known = known && r != nil; known {
			mean = byRoute + r.offset(min(s.KeyRank, api.KeyMissing))
		}
	}
	if known {
		sp.learn(&l.classes, at, run-mean-st.bySize(s.Echo.InputBytes))
	}
	return run
}

// overlap measures how much of the effect of classes the trees predict too, so that it does not count twice. Such trees
// were grown on averages without speeds: they come from checkpoints, shared models and leaders of earlier releases.
// It is the regression of the forest's correction on the effect of the class.
type overlap struct{ Product, Square ewma }

// overlapMemory is the number of calls that overlap covers. A mean product below minOverlap counts as noise.
const overlapMemory, minOverlap = 20, .02

// part returns the part of the effect of classes that the trees predict, from 0 to 1.
func (o *overlap) part() float64 {
	if o.Product.Mean < minOverlap {
		return 0
	}
	return o.Product.Mean / max(o.Square.Mean, o.Product.Mean)
}

// learnOverlap compares the forest's correction for a call with the effect of its class.
func (l *Learner) learnOverlap(s *api.Sample, fn uint64, correction float64) {
	if sp := l.speeds.get(fn); sp != nil && s.RunMs > 0 {
		effect := sp.relative(&l.classes, classOfRow(&s.Echo))
		l.overlap.Product.add(correction*effect, overlapMemory)
		l.overlap.Square.add(effect*effect, overlapMemory)
	}
}
