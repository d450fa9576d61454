package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// plainConsumer takes the place of a function's name, where the client library consumes without Rubato.
const plainConsumer = ""

// stallTimeout is how long a trial waits without any new message, before it reports the rest as lost.
const stallTimeout = time.Minute

// eventTrial is one consumer of a new topic.
type eventTrial struct {
	rig           *eventRig
	function      string // that the source calls, or plainConsumer
	topic, filter string // the topic is also the source's name
	ledger        *ledger
	published     int
	cpuBefore     float64 // seconds that the cluster had used when the backlog was released

	// Of the plain consumer. It has set fetchedAt before it records a message, and err before it closes exited.
	fetchedAt time.Time
	exited    chan struct{}
	err       error
	undo      []func(context.Context) error
}

// trial publishes a backlog, releases it to a consumer, and calls use, which may publish some more messages. Then it
// verifies the deliveries. It removes everything from the broker, also after an interrupt.
func (r *eventRig) trial(ctx context.Context, function string, backlog, more int,
	use func(*eventTrial) error) (err error) {
	t := &eventTrial{rig: r, function: function, ledger: newLedger(r.nextID, backlog+more)}
	t.topic = "rubato-bench-" + strings.ToLower(rand.Text()[:10])
	r.nextID += backlog + more
	r.collector.ledger.Store(t.ledger)
	defer func() {
		if ctx.Err() != nil {
			err = ctx.Err() // other errors only follow from it
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), brokerTimeout)
		defer cancel()
		for _, undo := range slices.Backward(t.undo) {
			err = errors.Join(err, undo(ctx))
		}
	}()
	// An interrupt waits for requests that create something, so that it can be removed.
	setup, cancel := context.WithTimeout(context.WithoutCancel(ctx), brokerTimeout)
	defer cancel()
	if t.filter, err = r.broker.create(setup, t.topic); err != nil {
		return fmt.Errorf("create topic %s: %w", t.topic, err)
	}
	t.undo = append(t.undo, func(ctx context.Context) error { return r.broker.remove(ctx, t.topic) })
	if err := t.release(ctx, backlog); err != nil {
		return err
	}
	if err := use(t); err != nil {
		return err
	}
	return t.ledger.verify(t.published)
}

// release lets the consumer begin when the whole backlog is at the broker.
func (t *eventTrial) release(ctx context.Context, backlog int) (err error) {
	mqtt, needsSession := t.rig.broker.(*mqttClient)
	if needsSession {
		if t.function == plainConsumer {
			err = mqtt.subscribe(ctx, t.topic)
		} else if err = t.addSource(ctx); err == nil {
			err = t.awaitRunning(ctx)
		}
		if err != nil {
			return err
		}
		t.rig.gate.shut()
	}
	err = t.publish(ctx, backlog)
	before, usageErr := usageOf(t.rig.up.cmd.Process.Pid)
	if t.cpuBefore = before.seconds; needsSession {
		t.rig.gate.open()
	}
	switch {
	case err != nil || usageErr != nil:
		return errors.Join(err, usageErr)
	case t.function == plainConsumer:
		t.startPlain(ctx)
	case !needsSession:
		return t.addSource(ctx)
	}
	return nil
}

func (t *eventTrial) publish(ctx context.Context, n int) error {
	if err := t.rig.broker.publish(ctx, t.topic, t.ledger.base+t.published, n); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	t.published += n
	return nil
}

func (t *eventTrial) startPlain(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	t.exited = make(chan struct{})
	go func() {
		defer close(t.exited)
		t.err = t.rig.broker.consume(ctx, t.topic, t.ledger, func() { t.fetchedAt = time.Now() })
	}()
	t.undo = append(t.undo, func(context.Context) error {
		cancel()
		<-t.exited
		return nil
	})
}

func (t *eventTrial) addSource(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stallTimeout)
	defer cancel()
	if _, err := t.rig.cluster.PutSource(ctx, t.topic, api.EventSource{
		Broker: brokerName, Topics: []string{t.filter}, Function: t.function, Zone: eventZone, Start: api.StartEarliest,
		BatchSize: t.rig.o.BatchSize,
	}); err != nil {
		return fmt.Errorf("add a source: %w", err)
	}
	t.undo = append(t.undo, t.deleteSource)
	return nil
}

// deleteSource also waits until the zone has connected to an MQTT broker, to discard the session there. The other
// brokers forget a consumer with its topic.
func (t *eventTrial) deleteSource(ctx context.Context) error {
	g := t.rig.gate
	if g == nil {
		return t.rig.cluster.DeleteSource(ctx, t.topic)
	}
	// After an interrupt, the next connection could otherwise be the consumer's.
	if err := t.awaitRunning(ctx); err != nil {
		return err
	}
	before, _ := g.connections()
	if err := t.rig.cluster.DeleteSource(ctx, t.topic); err != nil {
		return err
	}
	for {
		if accepted, active := g.connections(); accepted > before && active == 0 {
			return nil
		}
		if err := Pause(ctx, pollInterval); err != nil {
			return fmt.Errorf("the broker may still have the session of source %s: %w", t.topic, err)
		}
	}
}

func (t *eventTrial) sourceStatus(ctx context.Context) (api.SourceStatus, error) {
	s, err := t.rig.cluster.Source(ctx, t.topic)
	if err != nil || len(s.Zones) == 0 {
		return api.SourceStatus{State: api.SourceUnknown}, err
	}
	return s.Zones[0], nil
}

func (t *eventTrial) awaitRunning(ctx context.Context) error {
	return t.rig.up.await(ctx, stallTimeout, func() error {
		s, err := t.sourceStatus(ctx)
		if err == nil && s.State != api.SourceRunning {
			err = fmt.Errorf("the source is %s (%q)", s.State, s.LastError)
		}
		return err
	})
}

// await returns when n messages have arrived.
func (t *eventTrial) await(ctx context.Context, n int) error {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for last, since := 0, time.Now(); ; {
		switch arrived := t.ledger.soFar().arrived; {
		case arrived >= n:
			return nil
		case arrived > last:
			last, since = arrived, time.Now()
		case time.Since(since) > stallTimeout:
			return t.stalled(ctx)
		}
		select {
		case <-poll.C:
		case <-t.exited:
			return errors.Join(ctx.Err(), t.err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stalled describes a trial with missing messages.
func (t *eventTrial) stalled(ctx context.Context) error {
	sum := t.ledger.soFar()
	lost := fmt.Errorf("only %d of %d messages have arrived, with %d repeats, and none for %v: %w",
		sum.arrived, t.published, sum.repeats, stallTimeout, t.ledger.verify(t.published))
	if t.function == plainConsumer {
		return lost
	}
	s, err := t.sourceStatus(ctx)
	return errors.Join(fmt.Errorf("%w; the source is %s: lag %d, %d delivered, %d dead letters, last error %q",
		lost, s.State, s.Lag, s.Delivered, s.DeadLetters, s.LastError), err)
}

// perSecond returns the rate at which the backlog has arrived. The time excludes joining a consumer group, which takes
// seconds with Kafka, and waiting to reconnect. Where a source's first fetch cannot be seen, it begins with its first
// call.
func (t *eventTrial) perSecond() float64 {
	sum := t.ledger.soFar()
	began := time.Unix(0, sum.earliestNs)
	if t.rig.gate != nil {
		began = t.rig.gate.firstConnection()
	} else if t.function == plainConsumer {
		began = t.fetchedAt
	}
	return float64(sum.arrived) / max(time.Unix(0, sum.latestNs).Sub(began), time.Microsecond).Seconds()
}
