package noded

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

func TestLogsAreSelected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, start := newLogBuffer(), time.Now()
		at := func(s int) time.Time { return start.Add(time.Duration(s) * time.Second) }
		l.add("t/f", at(0), wire.LogLine{ID: "a", Text: "a"})
		l.keep("t/f", "a", 1, at(0))
		l.add("other/f", at(0), wire.LogLine{ID: "a", Text: "X"})
		l.add("t2/g", at(0), wire.LogLine{ID: "b", Text: "X"})
		<-time.After(10 * time.Second)
		l.add("t/g", at(5), wire.LogLine{ID: "b", Text: "b"}) // from second 5 to 10
		l.print("t/f", "n", logSource{box: 1}, at(20), "c")
		for _, c := range []struct {
			filter wire.LogFilter
			want   string
		}{
			{wire.LogFilter{}, "abc"}, {wire.LogFilter{Last: 2}, "bc"},
			{wire.LogFilter{Functions: []string{"f"}}, "ac"}, {wire.LogFilter{Functions: []string{"f" + failedSuffix}}, ""},
			{wire.LogFilter{Call: "a"}, "a"}, {wire.LogFilter{Call: "b", Functions: []string{"f"}}, ""},
			{wire.LogFilter{SinceMs: at(7).UnixMilli()}, "bc"}, {wire.LogFilter{UntilMs: at(7).UnixMilli(), Last: 1}, "b"},
			{wire.LogFilter{ChangedMs: 5000}, "c"},
		} {
			c.filter.Tenant = "t"
			var got strings.Builder
			for _, line := range l.find(&c.filter, at(21)).Lines {
				got.WriteString(line.Text)
			}
			if got.String() != c.want {
				t.Errorf("%+v: got %q, want %q", c.filter, &got, c.want)
			}
		}
	})
}
