package activity

import (
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// Tallies are one zone's counts since SinceMs, by minute and by function. Those of several zones can be merged.
type Tallies struct {
	Zone      string               `json:"-"` // the receiver sets it
	SinceMs   int64                `json:"since_ms"`
	Minutes   []Minute             `json:"minutes"`
	Functions []wire.FunctionTally `json:"functions"`
}

// Minute counts the calls that completed in the minute that starts at UnixMs.
type Minute struct {
	UnixMs int64      `json:"unix_ms"`
	Tally  wire.Tally `json:"tally"`
}

type minuteSums map[int64]*wire.Tally

func (s minuteSums) add(m *Minute) {
	if s[m.UnixMs] == nil {
		s[m.UnixMs] = &wire.Tally{}
	}
	merge(s[m.UnixMs], &m.Tally)
}

// Stats describes the calls of a period. The percentiles are 0 without a latency.
type Stats struct {
	Calls     uint64  `json:"calls"`
	PerSecond float64 `json:"per_second"`
	Failed    uint64  `json:"failed"`
	Rejected  uint64  `json:"rejected"`
	Cold      uint64  `json:"cold"`
	Late      uint64  `json:"late"`
	HTTP2xx   uint64  `json:"http_2xx,omitempty"`
	HTTP3xx   uint64  `json:"http_3xx,omitempty"`
	HTTP4xx   uint64  `json:"http_4xx,omitempty"`
	HTTP5xx   uint64  `json:"http_5xx,omitempty"`
	P50Ms     float64 `json:"p50_ms"`
	P99Ms     float64 `json:"p99_ms"`
}

func statsOf(t *wire.Tally, periodMs int64) Stats {
	return Stats{
		Calls: t.Calls, PerSecond: float64(t.Calls) * 1000 / float64(max(periodMs, 1000)), Failed: t.Failed,
		Rejected: t.Rejected, Cold: t.Cold, Late: t.Late, P50Ms: percentile(t, 0.5), P99Ms: percentile(t, 0.99),
		HTTP2xx: t.HTTP2xx, HTTP3xx: t.HTTP3xx, HTTP4xx: t.HTTP4xx, HTTP5xx: t.HTTP5xx,
	}
}

// Summary describes the calls of all zones from SinceMs to NowMs.
type Summary struct {
	SinceMs int64 `json:"since_ms"`
	NowMs   int64 `json:"now_ms"`
	Total   Stats `json:"total"`
	// Minutes has every minute of the period, oldest first.
	Minutes   []MinuteStats   `json:"minutes"`
	Functions []FunctionStats `json:"functions"`
	Zones     []ZoneStats     `json:"zones"`
	// Versions is as in wire.FunctionTally, if the scope is one function.
	Versions []wire.VersionTally `json:"versions,omitempty"`
}

// MinuteStats describes the minute that starts at UnixMs.
type MinuteStats struct {
	UnixMs int64 `json:"unix_ms"`
	Stats
}

// FunctionStats describes a function. See wire.FunctionTally for its name.
type FunctionStats struct {
	Function string `json:"function"`
	Stats
}

// ZoneStats describes the calls that a zone's gateways have received since SinceMs.
type ZoneStats struct {
	Zone    string `json:"zone"`
	SinceMs int64  `json:"since_ms"`
	Stats
}

// Summarize merges the zones' tallies for a range of so many minutes.
func Summarize(now time.Time, minutes int, zones []Tallies) Summary {
	from, nowMs := RangeStart(now, minutes), now.UnixMilli()
	s := Summary{SinceMs: nowMs, NowMs: nowMs, Functions: []FunctionStats{}, Zones: []ZoneStats{}}
	var total wire.Tally
	byMinute, byFunction := minuteSums{}, map[string]*wire.Tally{}
	for _, z := range zones {
		var sum wire.Tally
		for i := range z.Minutes {
			byMinute.add(&z.Minutes[i])
			merge(&sum, &z.Minutes[i].Tally)
		}
		for _, f := range z.Functions {
			if byFunction[f.Function] == nil {
				byFunction[f.Function] = &wire.Tally{}
			}
			merge(byFunction[f.Function], &f.Tally)
			s.Versions = mergeVersions(s.Versions, maxRangeVersions, f.Versions...)
		}
		since := max(z.SinceMs, from)
		s.SinceMs, s.Zones = min(s.SinceMs, since), append(s.Zones, ZoneStats{z.Zone, since, statsOf(&sum, nowMs-since)})
		merge(&total, &sum)
	}
	s.Total = statsOf(&total, nowMs-s.SinceMs)
	for at := s.SinceMs / minuteMs * minuteMs; at <= nowMs; at += minuteMs {
		byMinute.add(&Minute{UnixMs: at})
		s.Minutes = append(s.Minutes, MinuteStats{at, statsOf(byMinute[at], min(at+minuteMs, nowMs)-max(at, s.SinceMs))})
	}
	for _, name := range slices.Sorted(maps.Keys(byFunction)) {
		s.Functions = append(s.Functions, FunctionStats{name, statsOf(byFunction[name], nowMs-s.SinceMs)})
	}
	return s
}
