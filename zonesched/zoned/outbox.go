package zoned

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched"
)

// ackDelay is how long an acknowledgement waits for others.
const ackDelay = 20 * time.Millisecond

// outbox batches the leader's acknowledgements and samples. The loop owns it.
type outbox struct {
	*env
	core *zonesched.Zone

	acks      map[string][]string // IDs of calls, by node
	ackNodes  []string            // keys of acks, in order of first use
	oldestAck time.Time

	samples      []wire.Record
	firstSample  uint64    // number of samples[0] in the sample stream
	oldestSample time.Time // when it was added
}

func newOutbox(e *env, core *zonesched.Zone) outbox {
	return outbox{env: e, core: core, acks: map[string][]string{}}
}

// ack acknowledges a call's completion to its node.
func (o *outbox) ack(node, id string) {
	if len(o.ackNodes) == 0 {
		o.oldestAck = time.Now()
	}
	if _, ok := o.acks[node]; !ok {
		o.ackNodes = append(o.ackNodes, node)
	}
	o.acks[node] = append(o.acks[node], id)
	if len(o.acks[node]) >= wire.MaxAcks {
		o.flushAcks()
	}
}

func (o *outbox) sample(now time.Time, s *api.Sample) {
	if len(o.samples) == 0 {
		o.oldestSample = now
	}
	o.samples = append(o.samples, wire.Record{Sample: s})
	if len(o.samples) >= wire.MaxBatch {
		o.flushSamples()
	}
}

// until returns the time until flush has something to do.
func (o *outbox) until(now time.Time) time.Duration {
	next := time.Hour
	if len(o.ackNodes) > 0 {
		next = ackDelay - now.Sub(o.oldestAck)
	}
	if len(o.samples) > 0 {
		next = min(next, o.cfg.SampleFlush-now.Sub(o.oldestSample))
	}
	return max(next, 0)
}

// flush sends what is due, or everything.
func (o *outbox) flush(now time.Time, all bool) {
	if all || now.Sub(o.oldestAck) >= ackDelay {
		o.flushAcks()
	}
	if len(o.samples) > 0 && (all || now.Sub(o.oldestSample) >= o.cfg.SampleFlush) {
		o.flushSamples()
	}
}

func (o *outbox) flushAcks() {
	for _, node := range o.ackNodes {
		o.sender.Send(wire.SubjectNode(o.cfg.Zone, node, "ack"), &wire.Ack{Epoch: o.core.Epoch(), IDs: o.acks[node]})
		delete(o.acks, node)
	}
	o.ackNodes = o.ackNodes[:0]
}

// flushSamples publishes the next batch of the zone's sample stream. The leader's predictor gets it from the bus, like
// those of standbys, so that all learn the same.
func (o *outbox) flushSamples() {
	if epoch := o.core.Epoch(); !epoch.IsZero() {
		o.sender.Send(wire.SubjectSamples(o.cfg.Zone),
			&wire.Batch{Zone: o.cfg.Zone, Epoch: epoch, First: o.firstSample, Records: o.samples})
		o.firstSample += uint64(len(o.samples))
	}
	o.samples = nil
}
