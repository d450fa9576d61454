package zonesched

import (
	"maps"
	"math"
	"slices"
	"time"
)

// ewma is an exponentially weighted mean. w is the weight of the newest value; the first values count equally. v may
// begin with an assumed value, which counts as n values.
type ewma struct {
	w, v float64
	n    uint32
}

func (e *ewma) add(x float64) {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return
	}
	e.v += math.Max(e.w, 1/(1+float64(e.n))) * (x - e.v)
	if e.n < math.MaxUint32 {
		e.n++
	}
}

// recentMax is the largest of the last 50 to 100 values, which must not be negative.
type recentMax struct {
	current, previous float64
	n                 int
}

func (m *recentMax) add(x float64) {
	if m.n == 50 {
		*m = recentMax{previous: m.current}
	}
	m.current = max(m.current, x)
	m.n++
}

func (m *recentMax) value() float64 { return max(m.current, m.previous) }

// tail is the 99th percentile of the last 256 values. It is computed again after every 16 values.
type tail struct {
	v    float64
	ring [256]float64
	n    int
}

func (l *tail) add(x float64) {
	if math.IsNaN(x) || math.IsInf(x, 0) {
		return
	}
	l.ring[l.n%len(l.ring)] = x
	if l.n++; l.n > 16 && l.n%16 > 0 {
		return // sorting costs some microseconds
	}
	have := l.ring // a copy
	seen := have[:min(l.n, len(have))]
	slices.Sort(seen)
	l.v = seen[(len(seen)*99-1)/100]
}

// conditional holds medians of a standard normal variable that is known to exceed x. It is a table since the inverse
// error function is slow.
var conditional = func() (m [condSteps + 1]float64) {
	for i := range m {
		x := condFrom + float64(i)/condPer
		tail := .5 * math.Erfc(x/math.Sqrt2)
		m[i] = math.Sqrt2 * math.Erfcinv(tail)
	}
	return m
}()

const (
	condFrom, condTo = -4., 6.
	condPer          = 32
	condSteps        = int((condTo - condFrom) * condPer)
)

// conditionalMedian interpolates in the table.
func conditionalMedian(x float64) float64 {
	switch {
	case !(x > condFrom): // also for NaN
		return conditional[0]
	case x >= condTo:
		return conditional[condSteps]
	}
	at := (x - condFrom) * condPer
	i := int(at)
	return conditional[i] + (at-float64(i))*(conditional[i+1]-conditional[i])
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func duration(ms float64) time.Duration {
	if ms >= 1e12 {
		return time.Duration(math.MaxInt64)
	}
	return time.Duration(ms * float64(time.Millisecond))
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
