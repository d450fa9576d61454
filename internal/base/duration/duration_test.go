package duration

import (
	"strings"
	"testing"
	"time"
)

const day = 24 * time.Hour

func TestParse(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "150ms": 150 * time.Millisecond, "14d": 14 * day, "+2d": 2 * day, "010d": 10 * day,
		"1.5d": 36 * time.Hour, ".5d": 12 * time.Hour, "1d12h30m": day + 750*time.Minute, "-1d1h": -25 * time.Hour,
		"-0d1h": -time.Hour, "106751d": 106751 * day,
	} {
		if got, err := Parse(s); got != want || err != nil {
			t.Errorf("%s is %v (%v), want %v", s, got, err, want)
		}
	}
	for _, s := range []string{
		"", "14", "d", ".d", "-d", "1D", "1 d", "2days", "1w", "1d2d", "1h2d", "1d-1h", "1d0", "1d12", "1dh", "1.2.3d",
		"1-2d", "106752d", "-106752d", "106751d24h",
	} {
		if got, err := Parse(s); err == nil || !strings.Contains(err.Error(), "14d") {
			t.Errorf("%q is %v (%v), want an error with examples", s, got, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range []string{"1h30m", "-1.5d2h", "106751d23h", "1d1d"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got, err := Parse(s)
		if want, goErr := time.ParseDuration(s); goErr == nil && (err != nil || got != want) {
			t.Errorf("%q is %v (%v), but %v in Go", s, got, err, want)
		}
		if err == nil && got != 0 && got < 0 != strings.HasPrefix(s, "-") {
			t.Errorf("%q is %v, which has the wrong sign", s, got)
		}
	})
}
