package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// publishInterval is the pause between two messages of a latency run, and callInterval between two HTTP calls.
	publishInterval = 10 * time.Millisecond
	callInterval    = 5 * time.Millisecond
)

// eventRound has one measurement of everything.
type eventRound struct {
	plain, source                     consumerRun
	alone, besideWaiting, besideEmpty httpRun
}

// consumerRun is how a consumer has drained a backlog, and then received single messages.
type consumerRun struct {
	perS      float64
	batch     float64 // mean number of messages
	cpuUs     float64 // of the cluster, per message
	repeats   int
	latencies []float64
}

// httpRun has the latencies of HTTP calls, and what else the host did meanwhile.
type httpRun struct {
	times        []float64
	cpu          HostCPU
	messagesPerS float64
}

// eventStep is one part of a round.
type eventStep struct {
	name string
	run  func(context.Context) error
}

// steps returns the steps that fill in a round. Those that are compared are neighbors.
func (r *eventRig) steps(out *eventRound) []eventStep {
	return []eventStep{
		{"plain consumer", func(ctx context.Context) error { return r.consumeAll(ctx, plainConsumer, &out.plain) }},
		{"source", func(ctx context.Context) error { return r.consumeAll(ctx, emptyFunction, &out.source) }},
		{"HTTP, empty", func(ctx context.Context) error {
			return r.callBeside(ctx, emptyFunction, r.messages, &out.besideEmpty)
		}},
		{"HTTP, alone", func(ctx context.Context) error {
			if err := Pause(ctx, r.o.Duration/4); err != nil { // the previous source is being removed
				return err
			}
			end := time.Now().Add(r.o.Duration)
			return r.callWhile(ctx, func() bool { return time.Now().Before(end) }, &out.alone)
		}},
		{"HTTP, waiting", func(ctx context.Context) error {
			return r.callBeside(ctx, waitingFunction, r.o.waitingBacklog(), &out.besideWaiting)
		}},
	}
}

// waitingBacklog returns the number of messages that keep the waiting function busy for at least Duration.
func (o *EventsOptions) waitingBacklog() int {
	if o.short {
		return 2 * maxWaiting // each may take a call
	}
	return int(o.Duration/waitPerBatch) * maxWaiting * api.DefaultBatchSize
}

// warmUp starts the sandboxes of all functions, and trains the predictor.
func (r *eventRig) warmUp(ctx context.Context) error {
	if r.o.short {
		return nil
	}
	var discarded httpRun
	if err := r.callBeside(ctx, waitingFunction, r.o.waitingBacklog(), &discarded); err != nil {
		return err
	}
	return r.callBeside(ctx, emptyFunction, r.messages, &discarded)
}

// consumeAll measures a consumer's throughput, and then its latency.
func (r *eventRig) consumeAll(ctx context.Context, function string, out *consumerRun) error {
	measured := int(r.o.Duration / publishInterval)
	skipped := measured / 4 // the broker and the consumer still clean up after the backlog
	return r.trial(ctx, function, r.messages, skipped+measured, func(t *eventTrial) error {
		if err := t.await(ctx, r.messages); err != nil {
			return err
		}
		used, err := usageOf(r.up.cmd.Process.Pid)
		if err != nil {
			return err
		}
		out.perS, out.cpuUs = t.perSecond(), 1e6*(used.seconds-t.cpuBefore)/float64(r.messages)
		sum := t.ledger.soFar()
		out.batch, out.repeats = float64(sum.arrived+sum.repeats)/float64(sum.batches), sum.repeats
		sent := make([]time.Time, skipped+measured)
		for i := range sent {
			if err := Pause(ctx, publishInterval); err != nil {
				return err
			}
			sent[i] = time.Now()
			if err := t.publish(ctx, 1); err != nil {
				return err
			}
		}
		if err := t.await(ctx, t.published); err != nil {
			return err
		}
		for i := skipped; i < len(sent); i++ {
			out.latencies = append(out.latencies, 1e3*t.ledger.arrival(r.messages+i).Sub(sent[i]).Seconds())
		}
		return nil
	})
}

// callBeside measures HTTP calls from the first to the last delivery of a backlog.
func (r *eventRig) callBeside(ctx context.Context, function string, backlog int, out *httpRun) error {
	return r.trial(ctx, function, backlog, 0, func(t *eventTrial) error {
		if err := t.await(ctx, 1); err != nil {
			return err
		}
		draining, drained := context.WithCancel(ctx)
		defer drained()
		called := make(chan error, 1)
		go func() { called <- r.callWhile(ctx, func() bool { return draining.Err() == nil }, out) }()
		err := t.await(ctx, backlog)
		drained()
		if err := errors.Join(err, <-called); err != nil {
			return err
		}
		out.messagesPerS = t.perSecond()
		return nil
	})
}

// callWhile calls the no-op function with pauses: once, and then while more returns true.
func (r *eventRig) callWhile(ctx context.Context, more func() bool, out *httpRun) error {
	before := ReadCPU()
	calls, err := callConcurrently(ctx, r.noop, nil, 1, func(made int) bool {
		return made == 0 || Pause(ctx, callInterval) == nil && more()
	})
	if err == nil && calls.throttled > 0 {
		err = fmt.Errorf("%w: %d HTTP calls were throttled", api.ErrOverloaded, calls.throttled)
	}
	out.times, out.cpu = calls.times, before.Since()
	return err
}
