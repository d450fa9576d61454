package noded

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

func testOutput(secret string) *boxOutput {
	s := &sandboxes{cfg: &Config{Name: "n"}, logs: newLogBuffer()}
	return s.newOutput(1, &api.Function{Tenant: "t", Name: "f"}, newMask(map[string]string{"s": secret}))
}

func TestRunningCallIsFollowedBeyondItsLimit(t *testing.T) {
	t.Parallel()
	o := testOutput("horse-battery")
	c := o.beginCall("job", time.Now())
	var got, want strings.Builder
	var shown int64
	poll := func(running bool) {
		lines := o.logs.find(&wire.LogFilter{Tenant: "t", Running: true}, time.Now()).Lines
		if len(lines) != 1 || lines[0].Running != running || len(lines[0].Text) > api.MaxLogBytes {
			t.Fatalf("got %+v", lines)
		}
		var text string
		text, shown = lines[0].After(shown)
		got.WriteString(text)
	}
	for i := range 5000 {
		fmt.Fprint(c, "stép ", i, " horse-")
		fmt.Fprint(c, "battery\nnext: ")
		fmt.Fprint(&want, "stép ", i, " ***\nnext: ")
		if i%100 == 0 {
			poll(true)
		}
	}
	others := o.logs.find(&wire.LogFilter{Tenant: "other", Running: true}, time.Now()).Lines
	if completed := o.logs.last("t/f", 0); len(completed)+len(others) > 0 {
		t.Errorf("%d completed calls, and %d of another tenant", len(completed), len(others))
	}
	c.end()
	if poll(false); got.String() != want.String() {
		t.Errorf("followed %d bytes, want %d", got.Len(), want.Len())
	}
}

func TestTruncationLeavesNoPartOfASecret(t *testing.T) {
	t.Parallel()
	o := testOutput("horse-battery")
	for pad := range 20 {
		c := o.beginCall("job", time.Now())
		fmt.Fprint(c, strings.Repeat("horse-battery ", api.MaxLogBytes/2), strings.Repeat(".", pad))
		c.end()
		text, cut := strings.CutPrefix(o.logs.last("t/f", 1)[0].Text, wire.LogCutMark)
		if !cut || strings.Trim(text, "* .") != "" {
			t.Fatalf("got %.40q", text)
		}
	}
}

func TestOutputIsExported(t *testing.T) {
	b := newBed(t, func(_ *api.Function, c *sandbox.Call) (*sandbox.Result, error) {
		fmt.Fprint(c.Log, "a \"horse-")
		fmt.Fprint(c.Log, "battery\"\r\nlast")
		return &sandbox.Result{}, nil
	})
	var out bytes.Buffer
	b.cfg.LogOutput, b.output = true, &out
	stop, _ := b.start()
	b.run("i1", func(m *wire.Run) { m.Secrets = map[string]string{"db": "horse-battery"} })
	b.completion("i1")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	const prefix = `"level":"INFO","msg":"function output","zone":"z","node":"n","tenant":"t","function":"f",` +
		`"version":1,"call":"i1","text":`
	var got []string
	for line := range strings.Lines(out.String()) {
		if _, text, _ := strings.Cut(line, prefix); json.Valid([]byte(line)) {
			got = append(got, text)
		}
	}
	if strings.Join(got, "") != `"a \"***\""}`+"\n"+`"last"}`+"\n" {
		t.Errorf("got %s", &out)
	}
}

func TestExportLimitsEachFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		e := newLogExporter(&Config{LogOutputRate: 1}, &out)
		stop := e.start()
		e.add(exportedLine{fn: "t/chatty", text: strings.Repeat("spam\n", 25)})
		e.add(exportedLine{fn: "t/wide", text: strings.Repeat(strings.Repeat("x", 4*exportUnit)+"wide line\n", 3)})
		e.add(exportedLine{fn: "t/quiet", text: "rare\n"})
		<-time.After(exportPeriod + time.Second)
		e.add(exportedLine{fn: "t/chatty", text: "again\n"})
		stop()
		for text, want := range map[string]int{"spam": 10, "wide line": 2, "rare": 1, "again": 1, `"chatty","lines":15`: 1} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%s: %d lines, want %d", text, got, want)
			}
		}
		if got := e.dropped.Load(); got != 16 {
			t.Errorf("%d dropped", got)
		}
	})
}

func TestBlockedWriterBlocksNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		e := newLogExporter(&Config{LogOutputRate: exportQueue}, w)
		stop := e.start()
		e.add(exportedLine{fn: "t/f", text: strings.Repeat("x\n", exportQueue+7)})
		stop()
		if got := e.dropped.Load(); got != 7 {
			t.Errorf("%d dropped", got)
		}
		_ = r.Close() // cannot fail
	})
}

func BenchmarkCallOutput(b *testing.B) {
	for name, text := range map[string][]byte{"silent": nil, "line": []byte("processed 17 items in 3 ms\n")} {
		b.Run(name, func(b *testing.B) {
			o, now := testOutput("horse-battery"), time.Now()
			b.ReportAllocs()
			for b.Loop() {
				c := o.beginCall("id", now)
				if text != nil {
					_, _ = c.Write(text)
				}
				c.end()
			}
		})
	}
}
