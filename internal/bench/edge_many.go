package bench

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/examples/inputs"
)

// ManyScene is the scene of Edge with small sites: many functions that compute, and few calls of each. It needs root.
const ManyScene = "many"

const (
	manyFunctions, manySites = 40, 3
	manyCallsPerS            = 0.5 // at each site
	manyMbps                 = 20
	manySiteCores            = 0.2
	// ManyPhase is the usual length of the scene's warm-up, and of its measurement.
	ManyPhase = 5 * time.Minute
)

func manyScene() edgeScene {
	about := fmt.Sprintf("%d functions, a call every %v s at sites with %v cores, %d Mbit/s",
		manyFunctions, 1/manyCallsPerS, manySiteCores, manyMbps)
	return edgeScene{name: ManyScene, about: about}
}

func manyContenders() []string { return []string{edgeOnly, hubOnly, ours} }

// manyKinds are the example functions of the scene. draw returns a call of a function whose size is between 1 and 2.
// Each input is new, like a camera's picture, so that no cache has it.
var manyKinds = []struct {
	example string
	draw    func(rng *rand.Rand, size float64) (payload string, input []byte)
}{
	{"thumbnail", func(rng *rand.Rand, size float64) (string, []byte) {
		return "{}", inputs.JPEG(rng.Uint64(), int(960*size), int(540*size))
	}},
	{"htmlrender", func(rng *rand.Rand, _ float64) (string, []byte) { return Page(rng), nil }},
	{"matmul", func(_ *rand.Rand, size float64) (string, []byte) { return fmt.Sprintf(`{"n":%.0f}`, 300*size), nil }},
	{"sleep", func(_ *rand.Rand, size float64) (string, []byte) { return fmt.Sprintf(`{"ms":%.0f}`, 100*size), nil }},
	{"gzip", func(rng *rand.Rand, size float64) (string, []byte) {
		text, _ := io.ReadAll(inputs.Text(rng.Uint64(), int(250_000*size))) // it is generated, and cannot fail
		return `{"level":9}`, text
	}},
	{"upper", func(*rand.Rand, float64) (string, []byte) { return "hello", nil }},
}

// manyCall is a call that each contender gets.
type manyCall struct {
	at             time.Duration
	site, function int
	payload        string
	input          []byte
}

// planMany returns Poisson arrivals in order of time. Each site ranks the functions in its own order, and calls them
// by Zipf's law.
func planMany(rng *rand.Rand, length time.Duration) (calls []manyCall) {
	gap := func() time.Duration { return time.Duration(rng.ExpFloat64() / manyCallsPerS * float64(time.Second)) }
	zipf := rand.NewZipf(rng, 1.01, 1, manyFunctions-1)
	for site := range manySites {
		byRank := rng.Perm(manyFunctions)
		for at := gap(); at < length; at += gap() {
			f := byRank[zipf.Uint64()]
			payload, input := manyKinds[f%len(manyKinds)].draw(rng, 1+float64(f)/manyFunctions)
			calls = append(calls, manyCall{at, site, f, payload, input})
		}
	}
	slices.SortFunc(calls, func(a, b manyCall) int { return cmp.Compare(a.at, b.at) })
	return calls
}

// manySitesOf returns the names of a contender's sites.
func manySitesOf(contender string) (sites []string) {
	for i := range manySites {
		sites = append(sites, fmt.Sprint(siteOf(contender), i+1))
	}
	return sites
}

// manyLoads returns the functions of one contender after another. None shares a sandbox with another contender.
func manyLoads() (loads []*Load) {
	pins := map[string][]string{edgeOnly: manySitesOf(edgeOnly), hubOnly: {hubZone}}
	for _, name := range manyContenders() {
		for f := range manyFunctions {
			example := manyKinds[f%len(manyKinds)].example
			loads = append(loads, &Load{
				Function: fmt.Sprintf("%s-%s%d", siteOf(name), example, f), Example: example, MemoryMB: edgeMemoryMB,
				Settings: map[string]any{"sites": pins[name]},
			})
		}
	}
	return loads
}
