package wire

import (
	"cmp"
	"slices"
)

// LogsPull asks a node for the output of a function. Logs is the reply.
type LogsPull struct {
	Function string `msgpack:"f"` // "tenant/name"
	Last     int    `msgpack:"l"`
	// ID asks for the output of one call.
	ID string `msgpack:"i,omitempty"`
	// Filter replaces the other fields.
	Filter *LogFilter `msgpack:"q,omitempty"`
}

// LogFilter selects output of one tenant. Fields that are zero select everything.
type LogFilter struct {
	Tenant    string   `msgpack:"t" json:"tenant"`
	Functions []string `msgpack:"f,omitempty" json:"functions,omitempty"` // names, without the tenant
	Call      string   `msgpack:"c,omitempty" json:"call,omitempty"`
	// SinceMs and UntilMs are Unix times. An entry is selected whole if its period overlaps with theirs.
	SinceMs int64 `msgpack:"s,omitempty" json:"since_ms,omitempty"`
	UntilMs int64 `msgpack:"u,omitempty" json:"until_ms,omitempty"`
	// ChangedMs selects entries that have changed in so many milliseconds. Unlike SinceMs, it needs no common clock.
	ChangedMs int64 `msgpack:"w,omitempty" json:"changed_ms,omitempty"`
	// Running adds the calls that have not completed.
	Running bool `msgpack:"r,omitempty" json:"running,omitempty"`
	Last    int  `msgpack:"l,omitempty" json:"last,omitempty"` // number of entries
}

// Overlaps reports whether the filter's period overlaps with the one between two Unix times.
func (f *LogFilter) Overlaps(firstMs, lastMs int64) bool {
	return lastMs >= f.SinceMs && (f.UntilMs == 0 || firstMs <= f.UntilMs)
}

// LogLine is the output of one call, or what a sandbox printed outside of calls: at its start, or after a response.
// Both kinds can grow. Function, ID, Zone, Node, UnixMs and Seq together identify one.
type LogLine struct {
	ID string `msgpack:"i" json:"id"` // the call's; empty for output outside of calls

	Node   string `msgpack:"n" json:"node"`
	UnixMs int64  `msgpack:"u" json:"unix_ms"`
	Text   string `msgpack:"t" json:"text"`

	Function string `msgpack:"f,omitempty" json:"function,omitempty"` // its name, without the tenant
	Zone     string `msgpack:"z,omitempty" json:"zone,omitempty"`
	// Seq distinguishes entries outside of calls that begin in the same millisecond.
	Seq uint64 `msgpack:"s,omitempty" json:"seq,omitempty"`
	// CutBytes is how much of the output's beginning was dropped. Text has LogCutMark in its place.
	CutBytes int64 `msgpack:"c,omitempty" json:"cut_bytes,omitempty"`
	// Running means that the call has not completed.
	Running bool `msgpack:"r,omitempty" json:"running,omitempty"`
}

// LogCutMark replaces output that was dropped.
const LogCutMark = "[earlier output was cut]\n"

// After returns the text that follows the first n bytes of the output, and the size of the whole output. The text
// begins with LogCutMark if a part of it was dropped.
func (l *LogLine) After(n int64) (text string, size int64) {
	kept := l.Text
	if l.CutBytes > 0 {
		kept = kept[min(len(kept), len(LogCutMark)):]
	}
	size = l.CutBytes + int64(len(kept))
	if n < l.CutBytes {
		return l.Text, size
	}
	return kept[min(n-l.CutBytes, int64(len(kept))):], size
}

// Logs is the reply to LogsPull.
type Logs struct {
	Lines []LogLine `msgpack:"l" json:"lines"`
	// Truncated means that older entries match too, but are beyond the requested number or the size of a reply.
	Truncated bool `msgpack:"t,omitempty" json:"truncated"`
	// Filtered is true if the pull had a filter. Only for 0.11.0, which otherwise drops the logs.
	Filtered bool `msgpack:"f,omitempty" json:"-"`
}

// MaxLogsBytes limits the entries in one message.
const MaxLogsBytes = 512 << 10

// logLineOverhead is about the size of an entry without its text and its names.
const logLineOverhead = 100

// Trim sorts the entries by time, and keeps the newest that are within both limits. 0 is no limit.
func (l *Logs) Trim(entries, bytes int) {
	slices.SortStableFunc(l.Lines, func(a, b LogLine) int { return cmp.Compare(a.UnixMs, b.UnixMs) })
	size := 0
	for i := len(l.Lines) - 1; i >= 0; i-- {
		e := &l.Lines[i]
		size += logLineOverhead + len(e.Text) + len(e.ID) + len(e.Function) + len(e.Zone) + len(e.Node)
		if entries > 0 && len(l.Lines)-i > entries || bytes > 0 && size > bytes {
			l.Lines, l.Truncated = slices.Delete(l.Lines, 0, i+1), true
			return
		}
	}
}

// LogPage is the output of several nodes, newest last. It is the response to GET /v1/logs.
type LogPage struct {
	Logs
	// Missing names what did not reply: "ZONE", "ZONE/NODE", and "coordinator" if the other zones are not known.
	Missing []string `json:"missing"`
	// Outdated is always empty. Only for 0.11.0, whose API requires the field.
	Outdated []string `json:"outdated"`
}
