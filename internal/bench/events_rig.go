package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// eventBroker is the benchmark's client of a broker. A topic is a Kafka topic, a JetStream stream or a prefix of MQTT
// topics, with eventKeys keys. Only consume runs concurrently with the other methods.
type eventBroker interface {
	// create makes a topic, and returns how a source names it.
	create(ctx context.Context, topic string) (filter string, err error)
	// remove deletes a topic, and what its plain consumer has left.
	remove(ctx context.Context, topic string) error
	// publish sends n messages with consecutive IDs, and returns when the broker has them all.
	publish(ctx context.Context, topic string, firstID, n int) error
	// consume is the plain consumer. It runs until ctx is done, and calls fetching before it first asks for messages.
	consume(ctx context.Context, topic string, l *ledger, fetching func()) error
	close()
}

const (
	// brokerTimeout limits connecting to a broker, and removing something from it.
	brokerTimeout = 15 * time.Second
	// commitInterval is how often the plain consumers of NATS and Kafka store their position.
	commitInterval = 100 * time.Millisecond

	// The functions that sources call. The waiting one leaves most of a zone's 16 slots free.
	emptyFunction   = "empty"
	waitingFunction = "waiting"
	waitPerBatch    = 100 * time.Millisecond
	maxWaiting      = 4

	// eventZone is the zone of the first gateway of "rubato up", and brokerName the broker's name there.
	eventZone  = "edge"
	brokerName = "bench"
)

// eventRig is a broker, and a cluster that can consume it.
type eventRig struct {
	*processes
	o        *EventsOptions
	kind     string
	about    string // which server the broker is
	messages int    // in a backlog
	nextID   int
	closers  []func()

	broker    eventBroker
	gate      *gate // between an MQTT broker and its consumers; nil for the other kinds
	collector *collector
	up        *child
	cluster   *client.Client
	noop      *http.Request // calls a function that no source uses
}

// newEventRig starts nothing yet. The result must be closed.
func newEventRig(o *EventsOptions, kind string) (*eventRig, error) {
	p, err := newProcesses(&http.Client{Transport: &http.Transport{}})
	if err != nil {
		return nil, err
	}
	p.detached = true // after an interrupt, the cluster must still remove its subscription from the broker
	return &eventRig{processes: p, o: o, kind: kind, messages: cmp.Or(o.Messages, defaultBacklog[kind])}, nil
}

// close also reports a cluster that has crashed, since its log is removed.
func (r *eventRig) close() (err error) {
	if r.up != nil {
		r.up.stop()
		output, _ := os.ReadFile(r.up.log) // without it, the failed step's error remains
		if _, trace, crashed := strings.Cut(string(output), "\npanic: "); crashed {
			err = fmt.Errorf("the cluster has crashed: %.1000s", trace)
		}
	}
	for _, closer := range slices.Backward(r.closers) {
		closer()
	}
	return errors.Join(err, r.stop())
}

func (r *eventRig) prepare(ctx context.Context) error {
	address, err := r.connect(ctx)
	if err != nil {
		return err
	}
	if r.collector, err = newCollector(); err != nil {
		return err
	}
	r.closers = append(r.closers, r.collector.close)
	up, gateway, err := r.startUp(ctx, "up", "--broker", fmt.Sprintf("%s=%s://%s", brokerName, r.kind, address))
	if r.up = up; err != nil {
		return err
	}
	if r.cluster, err = client.New([]string{gateway}, client.WithHTTPClient(r.hc)); err != nil {
		return err
	}
	if r.noop, err = http.NewRequest(http.MethodPost, gateway+"/v1/functions/noop/invoke", nil); err != nil {
		return err
	}
	return r.deployFunctions(ctx, gateway)
}

// connect starts the broker unless the user has named one, and returns the address for consumers.
func (r *eventRig) connect(ctx context.Context) (address string, err error) {
	address = r.o.address(r.kind)
	switch r.about = address; {
	case address == "" && r.kind == natsKind:
		address, err = r.startNATS()
	case address == "":
		address, err = r.startMosquitto(ctx)
	}
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	switch r.kind {
	case natsKind:
		r.broker, err = connectNATS(address)
	case kafkaKind:
		r.broker, err = connectKafka(ctx, address)
	case mqttKind:
		if r.gate, err = newGate(address); err != nil {
			return "", err
		}
		r.closers = append(r.closers, r.gate.close)
		r.broker, err = connectMQTT(ctx, address, r.gate.address(), r.dir)
	}
	if err != nil {
		return "", fmt.Errorf("connect to %s: %w", address, err)
	}
	if r.closers = append(r.closers, r.broker.close); r.gate != nil {
		return r.gate.address(), nil
	}
	return address, nil
}

func (r *eventRig) deployFunctions(ctx context.Context, gateway string) error {
	module, _, err := artifactOf("noop", "")
	if err != nil {
		return err
	}
	receiver := func(name string, wait time.Duration) error {
		return deploy(ctx, r.hc, gateway, "", name, []byte(receiverScript), map[string]any{
			"runtime": api.RuntimeProcess, "network": "host", // the collector is on the node's loopback
			"env": map[string]string{collectorVariable: r.collector.ln.Addr().String(), waitVariable: wait.String()},
		})
	}
	if err := errors.Join(
		deploy(ctx, r.hc, gateway, "", "noop", module, map[string]any{"runtime": api.RuntimeWasm, "memory_mb": 32}),
		receiver(emptyFunction, 0), receiver(waitingFunction, waitPerBatch),
	); err != nil {
		return err
	}
	_, err = r.cluster.SetMaxRunning(ctx, waitingFunction, new(maxWaiting))
	return err
}
