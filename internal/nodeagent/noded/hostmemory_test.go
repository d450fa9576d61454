package noded

import (
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

func TestHostShortMB(t *testing.T) {
	file := filepath.Join(t.TempDir(), "meminfo")
	if short := hostShortMB(file); short != 0 {
		t.Errorf("%d MB without the file", short)
	}
	for _, c := range []struct{ total, available, want int }{
		{8000, 900, 0}, {8000, 500, 300}, {512_000, 3000, 0}, {512_000, 2000, 48},
	} {
		text := fmt.Sprintf("MemTotal:  %d kB\nMemFree:  1 kB\nMemAvailable:  %d kB\n", c.total<<10, c.available<<10)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if short := hostShortMB(file); short != c.want {
			t.Errorf("%d of %d MB available: %d MB short, want %d", c.available, c.total, short, c.want)
		}
	}
}

// limitedRuntime has the available memory by limit.
type limitedRuntime struct {
	sandbox.Runtime
	available map[int64]int64
}

func (r limitedRuntime) AvailableMemory() iter.Seq2[int64, int64] { return maps.All(r.available) }

func TestTightestMemoryLimitCounts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "meminfo")
	if err := os.WriteFile(file, []byte("MemTotal: 8192000 kB\nMemAvailable: 768000 kB\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for available, want := range map[int64]int{500: 50, 20: 80} { // the host lacks 50 MB
		rt := limitedRuntime{available: map[int64]int64{1000 << 20: available << 20, 4000 << 20: 3000 << 20}}
		if short := shortMB(file, map[api.Runtime]sandbox.Runtime{api.RuntimeProcess: rt}); short != want {
			t.Errorf("%d of 1000 MB available: %d MB short, want %d", available, short, want)
		}
	}
}
