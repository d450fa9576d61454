package record

import (
	"container/list"

	"github.com/rubato-faas/rubato/api/wire"
)

// Stream describes a call whose request or response went on after its completion. Once it has closed, the decision's
// times include all of it.
type Stream struct {
	State string `json:"state"`
	// FirstByteMs is the time from the start of the run to the head of the response.
	FirstByteMs float64 `json:"first_byte_ms"`
	// Waited: it was an idle connection, so its time was not learned.
	Waited bool `json:"waited,omitempty"`
}

// States of a stream.
const (
	StreamOpen   = "open"
	StreamIdle   = "idle"
	StreamClosed = "closed"
)

// Open reports whether the call has a stream that has not closed.
func (s *Stream) Open() bool { return s.State == StreamOpen || s.State == StreamIdle }

// maxOpenStreams limits openStreams, at about 1 KiB each. Above it the oldest is forgotten, and can no longer be
// canceled by its ID. That also removes the streams of failed nodes, whose ends are never reported.
const maxOpenStreams = 32 << 10

// openStreams keeps the records of open streams that the ring has overwritten. A stream can last for days, and its
// cancellation needs the record: the gateway checks its tenant, and the zone finds its node.
type openStreams struct {
	byID  map[string]*list.Element
	order *list.List // of *Decision, oldest first
}

// keep keeps a record if its stream is open, without the reasons for its decision.
func (o *openStreams) keep(d *Decision) {
	if !d.Stream.Open() {
		return
	}
	if o.forget(d.ID); o.order.Len() == maxOpenStreams {
		o.forget(o.order.Front().Value.(*Decision).ID)
	}
	k := *d
	k.Clause, k.Now, k.Best, k.Candidates, k.Hindsight = "", -1, -1, nil, Hindsight{}
	k.Inputs, k.Hints, k.Sketch, k.Excluded = nil, nil, nil, nil
	o.byID[d.ID] = o.order.PushBack(&k)
}

func (o *openStreams) find(id string) *Decision {
	if e := o.byID[id]; e != nil {
		return e.Value.(*Decision)
	}
	return nil
}

func (o *openStreams) forget(id string) {
	if e := o.byID[id]; e != nil {
		o.order.Remove(e)
		delete(o.byID, id)
	}
}

// Streamed adds a node's report about a stream to the record of its call. The call counts as ended when its slot is
// free.
func (r *Ring) Streamed(id string, m *wire.Completion) {
	d := r.find(id)
	if d == nil || d.Stream.State == "" {
		return
	}
	if seq, inRing := r.byID[id]; inRing && d.Stream.State == StreamOpen {
		r.End(seq)
	}
	more := m.RunMs - d.Timing.RunMs
	d.Timing.RunMs, d.ExecMs, d.TotalMs = m.RunMs, d.ExecMs+more, d.TotalMs+more
	d.Stream.FirstByteMs = m.FirstByteMs
	if m.Stream == wire.StreamIdle {
		d.Stream.State, d.Stream.Waited = StreamIdle, true
		return
	}
	d.Stream.State, d.Code, d.Message = StreamClosed, m.Code, Brief(m.Message)
	r.open.forget(id)
}

func (d *Decision) explainStream(t *text) {
	switch s := d.Stream; s.State {
	case StreamOpen:
		t.say("Its stream is still open.")
	case StreamIdle:
		t.say("Its stream is still open, as an idle connection that holds no slot.")
	case StreamClosed:
		t.say("Streamed response: first byte after %.1f ms, last byte after %.1f ms.", s.FirstByteMs, d.Timing.RunMs)
	}
}
