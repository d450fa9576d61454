package experiments

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/sim/scenario"
)

// s3Columns are the columns of the page on S3.
var s3Columns = []struct {
	title, policy string
	cache, hints  bool
}{
	{"least-loaded", leastLoaded, false, false},
	{"least-loaded with a cache", leastLoaded, true, false},
	{"best fixed wait with cache and hints", "fixed-delay=100ms fixed-delay=1s fixed-delay=5s", true, true},
	{"rubato without hints", "rubato", true, false},
	{"**rubato**", "rubato", true, true},
}

// S3Workload is the result of one scenario whose functions read from S3.
type S3Workload struct {
	// File is the scenario, relative to the directory of scenarios.
	File, About string
	Rows        []scenario.Row // of all functions, one for each of s3Columns
}

// RunS3 runs a scenario with S3 functions in all variants of s3Columns.
func RunS3(ctx context.Context, file string, s *scenario.Scenario, seeds []uint64) (S3Workload, error) {
	w := S3Workload{File: file, About: s.About}
	for _, c := range s3Columns {
		rows, err := overall(ctx, withS3(*s, c.cache, c.hints), strings.Fields(c.policy), seeds)
		if err != nil {
			return w, fmt.Errorf("%s: %w", file, err)
		}
		w.Rows = append(w.Rows, slices.MinFunc(rows, byMean))
	}
	return w, nil
}

// withS3 switches the nodes' caches or the hints off.
func withS3(s scenario.Scenario, cache, hints bool) *scenario.Scenario {
	s.Functions, s.Zones = slices.Clone(s.Functions), slices.Clone(s.Zones)
	for i := range s.Functions {
		if f := &s.Functions[i]; f.S3 != nil {
			f.S3 = &scenario.S3{Hints: &hints, Output: f.S3.Output, Next: f.S3.Next}
		}
	}
	for i := 0; i < len(s.Zones) && !cache; i++ {
		z := &s.Zones[i]
		z.Nodes = slices.Clone(z.Nodes)
		for k := range z.Nodes {
			z.Nodes[k].Cache = new(scenario.Bytes)
		}
	}
	return &s
}

// WriteS3 writes the page on functions that read from S3.
func WriteS3(w io.Writer, p *Plan, all []S3Workload) error {
	var b strings.Builder
	fmt.Fprintf(&b, "# Functions that read from S3\n\n%s\n\n%s\n\n"+
		"Mean latency in ms / MB downloaded, per call:\n\n| workload |",
		fill("Any cache on the nodes saves downloads. What does it add to [place each call](../guides/s3.md) where its "+
			"object is cached?"),
		fill(fmt.Sprintf("**Setup.** Each node has 1 GiB of cache. The data center has 8 nodes with 1 Gbit/s each, "+
			"and the edge site 4 nodes with 25 Mbit/s each, 30 ms from the store. Downloads and uploads share a node's "+
			"link. A cache also keeps uploads, and each hit costs a round trip. In a pipeline, each upload starts the "+
			"next function, and every step counts as a call. The fixed wait is the best of three, in hindsight. "+
			"A warm-up, which fills the caches, is not measured. `make experiments` simulates this, with %s.%s", p.seeds(),
			accountingLink(p.Uses))))
	for _, c := range s3Columns {
		fmt.Fprintf(&b, " %s |", c.title)
	}
	fmt.Fprintf(&b, " vs. least-loaded with a cache |\n|---|---|%s\n", strings.Repeat("---|", len(s3Columns)))
	for _, s := range all {
		fmt.Fprintf(&b, "| [%s](../../scenarios/%s) |", s.About, s.File)
		for i := range s.Rows {
			r := &s.Rows[i]
			fmt.Fprintf(&b, " %s / %s", ms(r.MeanMs), ms(float64(r.FetchedBytes)/1e6/float64(max(r.Succeeded, 1))))
			if lost := unserved(r); lost > maxUnserved {
				fmt.Fprintf(&b, ", %.0f%s", 100*lost, unservedSuffix)
			}
			b.WriteString(" |")
		}
		fmt.Fprintf(&b, " %s |\n", change(s.Rows[len(s.Rows)-1].MeanMs, s.Rows[1].MeanMs))
	}
	fmt.Fprintf(&b, "\n%s\n", fill("The first read of an object gains nothing, and uploads take as long as before. That "+
		"limits the gain of a pipeline. There, a cache alone gains little: the next step's event arrives while the node "+
		"with the output is still busy, so least-loaded avoids it. The gain comes from the hints, and any rule that "+
		"follows them gets it."))
	_, err := io.WriteString(w, b.String())
	return err
}
