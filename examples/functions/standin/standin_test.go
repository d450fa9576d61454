package standin

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func start(t *testing.T, c Config) *App {
	t.Helper()
	a, err := Start(c.Encode())
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestStateIsLeastRecentlyUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := start(t, Config{Customers: 2, LoadMs: 100})
		for i, want := range []time.Duration{105, 105, 5, 105, 5, 105} {
			customer, began := "abacab"[i:i+1], time.Now()
			if missed := a.serve("5", customer); time.Since(began) != want*time.Millisecond || missed != (want > 5) {
				t.Errorf("request %d: took %v, missed %v; want %d ms", i, time.Since(began), missed, want)
			}
		}
	})
}

func TestWorkersAndSpeed(t *testing.T) {
	here, elsewhere := filepath.Join(t.TempDir(), "fast"), filepath.Join(t.TempDir(), "slow")
	speeds := map[string]float64{here: 2, elsewhere: .5}
	if _, err := Start((&Config{Speeds: speeds}).Encode()); err == nil {
		t.Error("it starts although it cannot tell its machine")
	}
	if err := os.WriteFile(here, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		a, began := start(t, Config{Workers: 2, Speeds: speeds}), time.Now()
		var all sync.WaitGroup
		for range 6 {
			all.Go(func() { a.serve("100", "") })
		}
		if all.Wait(); time.Since(began) != 150*time.Millisecond {
			t.Errorf("six requests took %v, want three rounds of 50 ms", time.Since(began))
		}
	})
}
