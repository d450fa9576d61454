package bench

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// EventsOptions configure Events.
type EventsOptions struct {
	// Brokers are URLs of existing brokers, at most one of each kind: KIND://HOST:PORT. They replace the built-in ones.
	Brokers []string
	Only    []string // of EventBrokers; empty means all
	// Messages is the size of a backlog. 0 means a default for each kind.
	Messages int
	Rounds   int
	// BatchSize is that of the sources. 0 means their default.
	BatchSize int
	// Duration is the measured time of each latency run.
	Duration time.Duration
	Progress Progress
	short    bool // see Shorten
}

// DefaultEventsOptions returns options for two to three minutes per broker.
func DefaultEventsOptions() EventsOptions {
	return EventsOptions{Rounds: 4, Duration: 3 * time.Second, Progress: NoProgress}
}

// Shorten makes the run a smoke test of a few seconds per broker.
func (o *EventsOptions) Shorten() {
	o.Messages, o.Rounds, o.Duration, o.short = 3*eventKeys, 1, waitPerBatch, true
}

// The kinds of brokers. They are also the schemes of their URLs.
const (
	natsKind  = "nats"
	mqttKind  = "mqtt"
	kafkaKind = "kafka"
)

// EventBrokers returns the kinds of brokers that Events can measure.
func EventBrokers() []string { return []string{natsKind, mqttKind, kafkaKind} }

// defaultBacklog gives a source a few seconds of work.
var defaultBacklog = map[string]int{natsKind: 200_000, mqttKind: 50_000, kafkaKind: 500_000}

// parseBroker splits KIND://HOST:PORT. Its error omits the URL, which may have a password.
func parseBroker(text string) (kind, address string, _ error) {
	u, err := url.Parse(text)
	if err != nil || !slices.Contains(EventBrokers(), u.Scheme) || u.Hostname() == "" || u.Port() == "" ||
		strings.Contains(u.Host, ",") || text != u.Scheme+"://"+u.Host {
		return "", "", errors.New("broker: want nats://HOST:PORT, mqtt://HOST:PORT or kafka://HOST:PORT, " +
			"without TLS or credentials")
	}
	return u.Scheme, u.Host, nil
}

// address returns the HOST:PORT of the given broker of a kind, or "".
func (o *EventsOptions) address(kind string) string {
	for _, b := range o.Brokers {
		if k, address, err := parseBroker(b); err == nil && k == kind {
			return address
		}
	}
	return ""
}

// unavailable says why there is no broker of a kind, or returns "".
func (o *EventsOptions) unavailable(kind string) string {
	if kind == natsKind || o.address(kind) != "" {
		return ""
	}
	if kind == kafkaKind {
		return "name a broker with --broker kafka://HOST:PORT"
	}
	if _, err := exec.LookPath("mosquitto"); err != nil {
		return "mosquitto is not in PATH; install it, or name a broker with --broker mqtt://HOST:PORT"
	}
	return ""
}

// Events compares sources with plain consumers that use the same client libraries. The program that calls it must be
// rubato: it runs itself for the cluster and the function.
func Events(ctx context.Context, o EventsOptions) (*EventsResult, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	r := &EventsResult{Bench: "events", Env: Environment()}
	var kinds []string
	for _, kind := range EventBrokers() {
		switch why := o.unavailable(kind); {
		case len(o.Only) > 0 && !slices.Contains(o.Only, kind):
		case why == "":
			kinds = append(kinds, kind)
		case len(o.Only) > 0:
			return nil, fmt.Errorf("bench events (%s): %s", kind, why)
		default:
			r.Note("%s: not measured: %s", kind, why)
		}
	}
	for i, kind := range kinds {
		c, err := compareConsumers(ctx, &o, kind, func(round int, doing string) {
			o.Progress(i*(1+o.Rounds)+round, len(kinds)*(1+o.Rounds), kind+": "+doing)
		})
		if err != nil {
			return nil, fmt.Errorf("bench events (%s): %w", kind, err)
		}
		r.add(c)
	}
	r.explain()
	return r, nil
}

// compareConsumers measures one broker with a new cluster. Round 0 is the start and the warm-up.
func compareConsumers(ctx context.Context, o *EventsOptions, kind string,
	progress func(round int, doing string)) (_ *BrokerComparison, err error) {
	progress(0, "starting")
	rig, err := newEventRig(o, kind)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rig.close()) }()
	if err := rig.prepare(ctx); err != nil {
		return nil, err
	}
	progress(0, "warming up")
	if err := rig.warmUp(ctx); err != nil {
		return nil, err
	}
	c := &BrokerComparison{Kind: kind, Broker: rig.about, Messages: rig.messages}
	for i := range o.Rounds {
		var round eventRound
		steps := rig.steps(&round)
		if i%2 == 1 { // so that a drift of the host's speed favors no side
			slices.Reverse(steps)
		}
		for _, s := range steps {
			progress(1+i, s.name)
			if err := s.run(ctx); err != nil {
				return nil, fmt.Errorf("%s: %w", s.name, err)
			}
		}
		c.add(&round)
	}
	return c, nil
}
