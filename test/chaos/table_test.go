package chaos

import (
	"strings"
	"testing"
	"time"
)

func TestTable(t *testing.T) {
	v := &verdict{keyed: 4500, late: 2, other: 3000, failed: 7, away: 90, pause: []time.Duration{251e6, 1254e6}}
	got := table([]row{{"a node is killed", v}})
	want := "| a node is killed | 4500 | 2 | 3000 | 7 | 1300 ms | 1300 ms | 90 | 0 |\n"
	if !strings.HasSuffix(got, want) {
		t.Errorf("got %s, want %s at the end", got, want)
	}
	for d, want := range map[time.Duration]string{
		0: "0 ms", 7e6: "7 ms", 99e6: "99 ms", 104e6: "100 ms", 996e6: "1000 ms", 12340e6: "12000 ms",
	} {
		if got := ms(d); got != want {
			t.Errorf("%v: %s, want %s", d, got, want)
		}
	}
}
