package sourced

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
)

const (
	// openTimeout limits an attempt to subscribe. It includes a rebalance of a Kafka group.
	openTimeout = time.Minute
	// The delay between two attempts grows from firstOpenDelay to maxOpenDelay. It starts again after an attempt
	// or a consumer that has lasted resetDelayAfter.
	firstOpenDelay  = 100 * time.Millisecond
	maxOpenDelay    = 5 * time.Second
	resetDelayAfter = time.Second
)

// runner keeps one source connected for a term, through changes of its definition and failures of its consumer.
type runner struct {
	*Manager
	tenant, name, id string
	log              *slog.Logger
	changed          chan struct{} // has a value after wanted has changed
	// The topics and the time of the last subscription. Only run uses them.
	subscribed    subscribed
	lastLoss      atomic.Pointer[loss]
	certainLossMs atomic.Int64

	mu       sync.Mutex
	wanted   definition
	applied  definition // of the last attempt to subscribe
	consumer *consumer  // nil while it has none
	openErr  error      // why it has none
	history  history
}

func newRunner(m *Manager, r *api.Resource) *runner {
	return &runner{
		Manager: m, tenant: r.Tenant, name: r.Name, id: r.Source.ID, changed: make(chan struct{}, 1),
		log: m.deps.Log.With("tenant", r.Tenant, "source", r.Name),
	}
}

func (r *runner) define(d definition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !d.sameConsumer(&r.wanted) || d.paused() != r.wanted.paused() {
		tasks.Notify(r.changed)
	}
	r.wanted = d
}

func (r *runner) remove() {
	d := r.definition()
	d.deleted = true
	r.define(d)
}

func (r *runner) definition() definition {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wanted
}

func (d *definition) paused() bool { return d.Source.Paused || d.suspended }

// hidden reports whether the source is for all zones, which does not include this one.
func (d *definition) hidden() bool {
	return d.Source.Zone == api.AllZones && errors.Is(d.excluded, api.ErrDenied)
}

// sameConsumer reports whether one consumer can serve both definitions.
func (d *definition) sameConsumer(o *definition) bool {
	if o.Source == nil {
		return false
	}
	a, b := *d.Source, *o.Source
	a.Paused, a.App = b.Paused, b.App
	return reflect.DeepEqual(a, b) && d.secretRev == o.secretRev && d.deleted == o.deleted &&
		(d.excluded == nil) == (o.excluded == nil)
}

// run consumes until the term ends, the Manager drains, or the source is deleted.
func (r *runner) run(term context.Context) {
	ctx, cancel := tasks.CancelOn(term, r.drained)
	defer cancel()
	delays := &backoff.ExponentialBackOff{
		InitialInterval: firstOpenDelay, MaxInterval: maxOpenDelay, Multiplier: 2, RandomizationFactor: 0.2,
	}
	var last *subscription // a deleted tenant's secret is gone with its source
	for ctx.Err() == nil {
		d, began := r.definition(), time.Now()
		if d.deleted {
			r.startRemoval(&d.Resource, last)
			return
		}
		if d.excluded != nil {
			r.disconnected(&d, d.excluded)
			tasks.Await(ctx, r.changed)
			continue
		}
		s, err := r.subscription(&d.Resource)
		if err == nil {
			last, err = s, r.consume(term, ctx, &d, s)
		}
		if err == nil || ctx.Err() != nil {
			continue
		}
		if r.disconnected(&d, err); time.Since(began) > resetDelayAfter {
			delays.Reset()
		}
		select {
		case <-time.After(delays.NextBackOff()):
		case <-r.changed:
		case <-ctx.Done():
		}
	}
}

// consume runs one consumer. It returns nil if that is no longer wanted.
func (r *runner) consume(term, ctx context.Context, d *definition, s *subscription) (err error) {
	r.loadSubscribed(s.ID)
	if slices.Equal(s.Topics, r.subscribed.Topics) {
		s.Subscribed = r.subscribed.At
	}
	c := newConsumer(term, r, d, s)
	defer c.close()
	opening, cancel := context.WithTimeout(ctx, openTimeout)
	err = c.open(opening)
	if cancel(); err != nil {
		return err
	}
	r.saveSubscribed(s)
	r.mu.Lock()
	r.applied, r.consumer, r.openErr = *d, c, nil
	r.history.delivered = []uint64{r.history.counters.Delivered}
	r.mu.Unlock()
	r.log.Info("source subscribed", "broker", d.Source.Broker)
	defer func() {
		wanted := r.definition()
		c.drain(err == nil && !wanted.deleted && wanted.excluded == nil && !wanted.paused())
		r.mu.Lock()
		defer r.mu.Unlock()
		r.consumer = nil
		r.history.add(c.status().Counters)
	}()
	c.resize()
	samples := time.NewTicker(sampleInterval)
	defer samples.Stop()
	for {
		wanted := r.definition()
		if !wanted.sameConsumer(d) {
			return nil
		}
		if wanted.paused() {
			c.post(source.Event{Kind: source.EvPause})
		} else {
			c.post(source.Event{Kind: source.EvResume})
		}
		select {
		case <-r.changed:
		case <-samples.C:
			c.resize()
			if err := r.sample(c); err != nil {
				return err
			}
		case err := <-c.failed:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *runner) disconnected(d *definition, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.openErr == nil && !d.hidden() {
		r.log.Warn("source is disconnected; retrying", "err", err)
	}
	r.applied, r.openErr = *d, err
	r.history.failed(describe(err))
}

// subscription is a source with its broker.
type subscription struct {
	broker.Subscription
	kind   broker.Kind
	driver broker.Driver
}

func (m *Manager) subscription(r *api.Resource) (_ *subscription, err error) {
	if m.deps.Brokers == nil {
		return nil, fmt.Errorf("%w: zone %s has no brokers; its operator can add them to the schedulers' setting "+
			`"brokers"`, api.ErrNotFound, m.zone)
	}
	var secret []byte
	if r.Source.Secret != "" && m.hasBroker(r) { // else the missing broker is the error
		if secret, err = m.deps.Zone.Secret(r.Tenant, r.Source.Secret); err != nil {
			return nil, err
		}
	}
	group := strings.Join([]string{"rubato", r.Tenant, r.Name, r.Source.ID}, "_")
	s := &subscription{
		Tenant: r.Tenant, Source: r.Name, ID: r.Source.ID, Group: group, ClientID: group + "_" + m.zone,
		Topics: r.Source.Topics, Earliest: r.Source.Start == api.StartEarliest,
		Log: m.deps.Log.With("tenant", r.Tenant, "source", r.Name), Leads: m.deps.Zone.Leads}
	if s.kind, s.driver, s.Endpoint, err = m.deps.Brokers.Resolve(r.Tenant, r.Source, secret); err != nil {
		return nil, err
	}
	return s, nil
}
