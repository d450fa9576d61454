package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func second(n int) time.Time { return time.Unix(int64(1000+n), 0) }

// handledBatch has these numbers of key 1.
func handledBatch(began, ended int, numbers ...int) batch {
	b := batch{began: second(began), ended: second(ended), handled: true}
	for _, n := range numbers {
		b.messages = append(b.messages, message{1, n})
	}
	return b
}

func TestJudgeDeliveries(t *testing.T) {
	ok := handledBatch
	failed := func(b batch) batch { b.handled = false; return b }
	interrupted := func(b batch) batch { b.handled, b.ended = false, time.Time{}; return b }
	for name, c := range map[string]struct {
		batches []batch
		want    [3]int // lost, disordered, overlapping
	}{
		"in order":             {[]batch{ok(2, 3, 2), ok(0, 1, 0, 1)}, [3]int{}},
		"repeats":              {[]batch{ok(0, 1, 0, 1), ok(2, 3, 0), ok(4, 5, 1, 2)}, [3]int{}},
		"interrupted":          {[]batch{interrupted(ok(0, 9, 0)), ok(2, 3, 0, 1, 2)}, [3]int{}},
		"one that is not due":  {[]batch{ok(0, 1, 0, 1, 2, 4)}, [3]int{}},
		"missing":              {[]batch{ok(0, 1, 0, 2)}, [3]int{1, 0, 0}},
		"only failed":          {[]batch{ok(0, 1, 0, 1), failed(ok(2, 3, 2))}, [3]int{1, 0, 0}},
		"swapped in a batch":   {[]batch{ok(0, 1, 0, 2, 1)}, [3]int{0, 1, 0}},
		"a retry is overtaken": {[]batch{failed(ok(0, 1, 0)), ok(2, 3, 1, 2), ok(4, 5, 0)}, [3]int{0, 1, 0}},
		"beside a long call":   {[]batch{ok(0, 9, 0), ok(1, 2, 0), ok(3, 4, 1), ok(10, 11, 2)}, [3]int{0, 0, 2}},
	} {
		v := judgeDeliveries(nil, []message{{1, 0}, {1, 1}, {1, 2}}, c.batches, nil)
		if got := [3]int{len(v.lost), len(v.disordered), len(v.overlapping)}; got != c.want {
			t.Errorf("%s: got %q, want %v", name, v, c.want)
		}
	}
}

// Repeats do not end a pause.
func TestPhasesHaveRepeatsAndPauses(t *testing.T) {
	published := map[message]time.Time{{1, 0}: second(0), {1, 1}: second(2), {1, 2}: second(7)}
	phases := []phase{{title: "kill", began: second(1), faults: 4}, {title: "stop", began: second(7), faults: 1}}
	judgeDeliveries(published, nil, []batch{
		handledBatch(0, 1, 0), handledBatch(3, 4, 0), handledBatch(5, 6, 1), handledBatch(8, 9, 2),
	}, phases)
	got := strings.Split(sourceTable(phases), "\n")[2:]
	want := []string{"| kill | 4 | 1 | 1 | 5000 ms | 3000 ms |", "| stop | 1 | 1 | 0 | 3000 ms | 1000 ms |", ""}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
