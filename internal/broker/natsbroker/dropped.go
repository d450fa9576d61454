package natsbroker

import (
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"
)

// dropDetector notices that a stream has removed messages before the consumer has read them. The server skips them
// silently. If the consumer reads all subjects, a gap in the sequences proves a loss. With a filter, gaps are normal,
// and nobody knows the subjects of removed messages. Then a loss is only possible, if the start of the stream has
// overtaken a consumer that had a backlog, or that nobody was watching.
type dropDetector struct {
	stream *stream
	// passed is the sequence up to which nothing can be lost any more.
	passed             uint64
	unfiltered, behind bool
	reports            rate.Sometimes
}

func newDropDetector(st *stream, consumer *jetstream.ConsumerInfo) *dropDetector {
	cfg, topics := &st.info.Config, st.sub.Topics
	d := &dropDetector{stream: st, passed: st.info.State.LastSeq, reports: rate.Sometimes{Interval: time.Minute}}
	unread := func(subject string) bool { return !slices.Contains(topics, subject) }
	ownSubjects := len(cfg.Sources) == 0 && cfg.SubjectTransform == nil
	d.unfiltered = slices.Contains(topics, ">") || (ownSubjects && !slices.ContainsFunc(cfg.Subjects, unread))
	if len(st.own) > 0 && d.keepsAcknowledged() {
		d.passed = max(consumer.Config.OptStartSeq, 1) - 1
		d.behind = true // a backlog may have come and expired since the last consumer was closed
	}
	d.observe(&st.info.State, consumer.NumPending > 0)
	return d
}

func (d *dropDetector) keepsAcknowledged() bool {
	return d.stream.info.Config.Retention == jetstream.LimitsPolicy
}

// received notes the sequence of a delivery.
func (d *dropDetector) received(sequence uint64) {
	if d.unfiltered {
		d.skipTo(sequence)
	}
	d.passed = max(d.passed, sequence)
}

// observe takes the state of the stream, and whether the consumer had a backlog after that was read.
func (d *dropDetector) observe(state *jetstream.StreamState, behind bool) {
	suspect := (behind || d.behind) && d.keepsAcknowledged()
	if d.unfiltered || suspect {
		d.skipTo(state.FirstSeq)
	}
	d.behind = behind
	if !behind {
		d.passed = max(d.passed, state.LastSeq)
	}
}

func (d *dropDetector) skipTo(next uint64) {
	if next <= d.passed+1 {
		return
	}
	verb, report := "may have lost", d.stream.sub.ReportLoss
	if d.unfiltered {
		verb, report = "has lost", d.stream.sub.ReportCertainLoss
	}
	d.reports.Do(func() {
		report("the source %s messages, since stream %q removed sequences %d to %d before they were "+
			"read: raise its limits", verb, d.stream.info.Config.Name, d.passed+1, next-1)
	})
	d.passed = next - 1
}
