package client

import (
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

func logPage(lines ...wire.LogLine) wire.LogPage { return wire.LogPage{Lines: lines} }

func logTexts(page *wire.LogPage) (texts []string) {
	for _, l := range page.Lines {
		texts = append(texts, l.Text)
	}
	return texts
}

func TestFollowerShowsEachByteOnce(t *testing.T) {
	t.Parallel()
	job := func(cut int64, text string, running bool) wire.LogLine {
		if cut > 0 {
			text = wire.LogCutMark + text
		}
		return wire.LogLine{ID: "job", CutBytes: cut, Text: text, Running: running}
	}
	early := wire.LogLine{ID: "early", Text: "before --last\n"}
	f, now := follower{initial: 1}, time.Now()
	for i, step := range []struct {
		page wire.LogPage
		want []string
	}{
		{logPage(early, job(0, "1\n", true)), []string{"1\n"}},
		{logPage(early, job(0, "1\n2\n", true)), []string{"2\n"}},
		{logPage(), nil},
		{logPage(job(2, "2\n3\n", true)), []string{"3\n"}},
		{logPage(job(8, "5\n", true)), []string{wire.LogCutMark + "5\n"}},
		{logPage(job(8, "5\nend", false)), []string{"end"}},
		{logPage(job(8, "5\nend", false), wire.LogLine{Seq: 1, Text: "a"}, wire.LogLine{Seq: 2, Text: "b"}),
			[]string{"a", "b"}},
	} {
		if f.advance(&step.page, now, now); !slices.Equal(logTexts(&step.page), step.want) {
			t.Errorf("page %d: got %q, want %q", i, logTexts(&step.page), step.want)
		}
	}
}

func TestFollowerLooksBackOverOutages(t *testing.T) {
	t.Parallel()
	var f follower
	start := time.Now()
	at := func(s int) time.Time { return start.Add(time.Duration(s) * time.Second) }
	for _, step := range []struct {
		name         string
		began, ended int
		missing      []string
		wantFrom     int
	}{
		{"first", 0, 0, nil, 0}, {"fast", 1, 1, nil, 1}, {"slow", 2, 9, nil, 1}, {"after it", 10, 10, nil, 10},
		{"zone down", 11, 11, []string{"shop"}, 11}, {"still down", 60, 60, []string{"shop"}, 60},
		{"back", 61, 61, nil, 10}, {"caught up", 62, 62, nil, 62},
	} {
		f.advance(&wire.LogPage{Missing: step.missing}, at(step.began), at(step.ended))
		if got, want := f.window(at(100)), at(100).Sub(at(step.wantFrom))+followSlack; got != want {
			t.Errorf("%s: window %v, want %v", step.name, got, want)
		}
	}
}
