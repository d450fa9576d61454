//go:build bystanders

package bystanders

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

var base = flag.String("base", "", "absolute path of a directory with another build of rubato, which runs too")

// finding says how many of some calls or samples were bad. More than the tolerated percentage is harm.
type finding struct {
	bad, of, toleratedPercent int
	what                      string
}

func (f finding) isHarm() bool { return f.of == 0 || 100*f.bad > f.toleratedPercent*f.of }

func (f finding) String() string {
	verdict := "ok"
	if f.isHarm() {
		verdict = "HARM"
	}
	return fmt.Sprintf("%-4s %d of %d %s (limit: %d %%)", verdict, f.bad, f.of, f.what, f.toleratedPercent)
}

var scenarios = map[string]func(*cluster) []finding{
	"nested-batch":  nestedBatch,
	"busy-backend":  busyBackend,
	"long-requests": longRequests,
	"slow-burst":    slowBurst,
	"varied-jobs":   variedJobs,
	"keyed-backlog": keyedBacklog,
	"live-callers":  liveCallers,
	"long-polls":    longPolls,
}

func TestBystanders(t *testing.T) {
	needtest.Programs(t, "python3", "bash")
	programs := map[string]string{"this": progtest.WithoutRace(t, "cmd/rubato")}
	if *base != "" {
		programs["base"] = filepath.Join(*base, "rubato")
	}
	var mu sync.Mutex
	var report []string
	t.Cleanup(func() {
		slices.Sort(report)
		t.Log("\n" + strings.Join(report, "\n"))
	})
	for name, play := range scenarios {
		for build, program := range programs {
			t.Run(name+"/"+build, func(t *testing.T) {
				t.Parallel()
				findings := play(&cluster{t: t, program: program, dir: t.TempDir()})
				mu.Lock()
				defer mu.Unlock()
				for _, f := range findings {
					report = append(report, fmt.Sprintf("%-13s %s %v", name, build, f))
					if f.isHarm() && build != "base" {
						t.Error(f)
					}
				}
			})
		}
	}
}
