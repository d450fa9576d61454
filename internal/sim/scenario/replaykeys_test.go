package scenario

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// replayOf replays 400 calls, one a second. call returns the fields of each beyond time, zone and function.
func replayOf(t *testing.T, call func(i int, noise float64) string) (*Scenario, sim.Config) {
	t.Helper()
	text, rng := recordHead, rand.New(rand.NewPCG(1, 2))
	for i := range 400 {
		text += fmt.Sprintf(`{"call":{"at_ms":%d,"zone":"z","fn":"t/f","start":"warm",%s}}`+"\n", 1000*i,
			call(i, math.Exp(.1*rng.NormFloat64())))
	}
	s := replayText(t, text)
	cfg, err := s.Config(policies(t, "rubato")[0], 1)
	if err != nil {
		t.Fatal(err)
	}
	return s, cfg
}

func replayText(t *testing.T, text string) *Scenario {
	t.Helper()
	r, err := ReadRecord(strings.NewReader(text), 0)
	if err != nil {
		t.Fatal(err)
	}
	s, err := r.Replay()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// keyedCall has one of two keys, and the ranks 1-5 and KeyMissing in turn. Ranks above 3 take loadMs longer.
func keyedCall(loadMs float64) func(int, float64) string {
	return func(i int, noise float64) string {
		rank, run := []api.KeyRank{1, 2, 3, 4, 5, api.KeyMissing}[i%6], 20.
		if rank > 3 {
			run += loadMs
		}
		return fmt.Sprintf(`"node":"fast","affinity":"k%d","key_rank":%d,"run_ms":%v`, i%2, rank, run*noise)
	}
}

// Half of the recorded calls loaded their key. In the replay both keys stay in one sandbox, so only two calls do.
func TestReplayLoadsAKeyOnlyWhereItIsMissing(t *testing.T) {
	s, cfg := replayOf(t, keyedCall(500))
	if state := cfg.Functions[0].State; state.Keep != 3 || (state.Load-500*time.Millisecond).Abs() > 25*time.Millisecond {
		t.Errorf("state %+v, want 3 keys and 500 ms", state)
	}
	for _, c := range cfg.Trace {
		if c.ExecMs < 13 || c.ExecMs > 30 {
			t.Fatalf("a call takes %v ms with its key, want about 20", c.ExecMs)
		}
	}
	r, err := Compare(t.Context(), s, policies(t, "hiku"), []uint64{1}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := r.Rows[0].ExecMeanMs; got < 22 || got > 26 {
		t.Errorf("mean execution %v ms, want 20 ms and two loads in 400 calls", got)
	}
}

func TestReplayFindsNoStateWhereKeysSaveNothing(t *testing.T) {
	if _, cfg := replayOf(t, keyedCall(0)); cfg.Functions[0].State != (sim.State{}) {
		t.Errorf("state %+v", cfg.Functions[0].State)
	}
}

// Both nodes are equally fast, but one got most calls of the slow route. The last call was rejected.
func TestReplayTellsRoutesApart(t *testing.T) {
	_, cfg := replayOf(t, func(i int, noise float64) string {
		node, route, run := []string{"fast", "slow"}[i%2], 1, 5.
		if (i%2 == 0) == (i%10 < 8) {
			route, run = 2, 500
		}
		if i == 399 {
			return `"code":"overloaded","sketch":{"route":2}`
		}
		return fmt.Sprintf(`"node":%q,"sketch":{"route":%d},"run_ms":%v`, node, route, run*noise)
	})
	if nodes := cfg.Zones[0].Nodes; math.Abs(nodes[0].Speed[0]/nodes[1].Speed[0]-1) > .05 {
		t.Errorf("speeds %v and %v, want equal ones", nodes[0].Speed[0], nodes[1].Speed[0])
	}
	if last := cfg.Trace[399]; last.Call.Sketch.Route != 2 || math.Abs(last.ExecMs-500) > 25 {
		t.Errorf("the rejected call takes %v ms with sketch %+v, want 500 ms and route 2", last.ExecMs, last.Call.Sketch)
	}
}

func TestRecordRejectsAnUnknownKeyRank(t *testing.T) {
	text := recordHead + `{"call":{"zone":"z","fn":"t/f","key_rank":200}}`
	if _, err := ReadRecord(strings.NewReader(text), 0); err == nil || !strings.Contains(err.Error(), "key rank 200") {
		t.Errorf("error %v", err)
	}
}

func TestReplayCountsUnhintedS3DownloadsAsRunTime(t *testing.T) {
	s, _ := replayOf(t, func(int, float64) string {
		return `"fetch_ms":400,"run_ms":100,"fetched":5000000,"s3":{"misses":1,"downloaded_bytes":5000000}`
	})
	if run := s.replay.functions[0].Run.Seconds(); math.Abs(run-.5) > .01 {
		t.Errorf("a run time of %.3f s, want 0.5", run)
	}
	if notes := strings.Join(s.notes, "\n"); !strings.Contains(notes, "400 calls read from S3") {
		t.Errorf("notes: %s", notes)
	}
}
