package reuse

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"
)

const origin Minute = 30_000_000

func historyOf(minutes ...int) *History {
	h := &History{}
	for _, m := range minutes {
		h.Add(origin + Minute(m))
	}
	return h
}

func TestAHistoryIsTheSetOfItsRecentMinutes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := rapid.SliceOf(rapid.IntRange(0, Span-1)).Draw(t, "a")
		b := rapid.SliceOf(rapid.IntRange(0, Span-1)).Draw(t, "b")
		h := historyOf(a...)
		h.Merge(historyOf(b...))
		later := rapid.IntRange(0, 2*Span).Draw(t, "later")
		h.Add(origin + Minute(later))
		want, newest := map[int]bool{later: true}, later
		for _, m := range append(a, b...) {
			want[m], newest = true, max(newest, m)
		}
		text, err := json.Marshal(h)
		var read History
		if err != nil || json.Unmarshal(text, &read) != nil || read != *h {
			t.Fatalf("%s does not read back: %v", text, err)
		}
		for m := -1; m <= newest+1; m++ {
			if got := h.Has(origin + Minute(m)); got != (want[m] && newest-m < Span) {
				t.Fatalf("minute %d: %v", m, got)
			}
		}
	})
}

func TestAStoredHistoryKeepsItsMeaning(t *testing.T) {
	var h History
	if err := json.Unmarshal([]byte(`{"last":30000009,"bits":"AQIAAAAAAAA="}`), &h); err != nil || h != *historyOf(0, 9) {
		t.Errorf("read %+v: %v", h, err)
	}
}

func TestTimersAreExpectedOnTimeOnly(t *testing.T) {
	for period, calls := range map[int]int{5: 8, 7: 8, 60: 5, 1440: 2} {
		h := &History{}
		for i := range calls {
			h.Add(origin + Minute(i*period))
		}
		due := origin + Minute(calls*period)
		if on, before := h.At(due).Chance, h.At(due-1).Chance; on < 0.4 || before > 0.1 {
			t.Errorf("every %d minutes: chance %.2f when due, and %.2f a minute before", period, on, before)
		}
	}
}

func TestRandomCallsGetAboutTheirRate(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, rate := range []float64{0.02, 0.2, 0.9} {
		h, sum := &History{}, 0.0
		for m := range Minute(2000) {
			if sum += h.At(origin + m).Chance; rng.Float64() < rate {
				h.Add(origin + m)
			}
		}
		if mean := sum / 2000; math.Abs(mean/rate-1) > 0.3 {
			t.Errorf("rate %v: mean chance %.3f", rate, mean)
		}
	}
}

func FuzzStoredHistory(f *testing.F) {
	f.Add([]byte(`{"last":30000009,"bits":"AQIAAAAAAAA="}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var h History
		if json.Unmarshal(text, &h) != nil {
			return
		}
		own := historyOf(3)
		own.Merge(&h)
		for _, m := range []Minute{origin + 4, h.last + 1} {
			if p := own.At(m).Chance; !(p >= 0 && p < 1) {
				t.Fatalf("chance %v", p)
			}
		}
	})
}

func BenchmarkAt(b *testing.B) {
	h := &History{}
	for m := range Minute(Span / 3) {
		h.Add(origin + 3*m)
	}
	if p := h.At(origin + Span).Chance; p < 0.9 {
		b.Fatalf("chance %v", p)
	}
	b.ReportAllocs()
	for b.Loop() {
		h.At(origin + Span)
	}
}
