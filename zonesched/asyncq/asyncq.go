// Package asyncq stores a zone's asynchronous calls in JetStream. A call stays in a stream until its final record is
// written, and what follows it is done. The records are in a bucket where they are only created, never changed. The
// HTTP status 202 means that the call is on disk. To survive a power failure, the server needs sync_interval "always".
//
// The gateways of all schedulers accept calls, cancel them and look up results. The leader lists the calls for package
// async, and carries out the actions of that core. This package decides nothing about a call.
package asyncq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/dedup"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/deadletter"
	"github.com/rubato-faas/rubato/zonesched/async"
)

// Config of one zone's queue.
type Config struct {
	Zone string `koanf:"-"`
	// Replicas is the number of copies of the stream and the records: 1 for a single server, 3 in production.
	Replicas int `koanf:"replicas" doc:"JetStream replicas of the queue and results, 1-5; use 3 with three NATS servers"`
	// Keep is how long final records can be looked up.
	Keep time.Duration `koanf:"keep" doc:"retention of the results of asynchronous calls"`
	// MaxBytes limits the size of all queued calls, with payloads up to api.InlineBytes. Above it, Accept returns
	// api.ErrOverloaded.
	MaxBytes int64 `koanf:"max_bytes" doc:"maximum size of the queue, including small payloads; more calls get 429"`
	// MaxRecordBytes limits the size of all final records. Near it, the tenant that has most loses its oldest ones before
	// Keep is over.
	MaxRecordBytes int64 `koanf:"max_record_bytes" doc:"maximum size of results; the largest tenant loses its oldest"`
	// MaxPending limits accepted calls that have not completed. A tenant may have fair.Times times what is free. More are
	// rejected with 429.
	MaxPending int64 `koanf:"max_pending" doc:"maximum unfinished calls (per tenant: 7 times what is free); more get 429"`
	// MaxRunning limits the calls that the leader handles at once. A tenant may have fair.Times times what is free.
	// Calls that wait in the queue do not count. With AutoRunning, the limit follows the zone's slots.
	MaxRunning int `koanf:"max_running" auto:"true" doc:"maximum concurrent calls, or auto for half of the zone's slots"`
	// AckWait is async.Config.ReportTimeout.
	AckWait time.Duration `koanf:"ack_wait" doc:"maximum wait for nodes' reports before a new leader starts older calls"`
	// DeadLetters limits what failed calls leave in the site's object bucket.
	DeadLetters deadletter.Config `koanf:"dead_letters"`
}

// AutoRunning is the value "auto" of Config.MaxRunning.
const AutoRunning = conf.Auto

// defaultRunning is the default of Config.MaxRunning, and the least with AutoRunning.
const defaultRunning = 256

// DefaultConfig is for a single server.
func DefaultConfig() Config {
	return Config{
		Replicas: 1, Keep: time.Hour, MaxBytes: 4 << 30, MaxRecordBytes: 4 << 30,
		MaxPending: 100_000, MaxRunning: defaultRunning, AckWait: 5 * time.Second,
		DeadLetters: deadletter.DefaultConfig(),
	}
}

// Validate reports all faults except a missing zone, which is set when the queue is opened.
func (c *Config) Validate() error {
	v := api.Validator{Prefix: "async: "}
	const want = "%s: want more than 0 (and replicas up to 5)"
	v.Require(c.Replicas >= 1 && c.Replicas <= 5, want, "replicas")
	v.Require(c.Keep > 0, want, "keep")
	v.Require(c.MaxBytes > 0, want, "max_bytes")
	v.Require(c.MaxRecordBytes > 0, want, "max_record_bytes")
	v.Require(c.MaxPending > 0, want, "max_pending")
	v.Require(c.MaxRunning > 0 || c.MaxRunning == AutoRunning, "max_running: want more than 0, or auto")
	v.Require(c.AckWait > 0, want, "ack_wait")
	v.Add(c.DeadLetters.Validate())
	return v.Err()
}

// Queue is the zone's queue. It is safe for concurrent use.
type Queue struct {
	cfg      Config
	js       jetstream.JetStream
	stream   jetstream.Stream
	records  jetstream.KeyValue
	bodies   objectstore.Store
	log      *slog.Logger
	usage    usage
	written  written
	streaks  streaks
	probes   probes
	level    *fair.Level         // of the records
	counting *semaphore.Weighted // held while usage is updated
	clock    atomic.Pointer[serverClock]
	stable   atomic.Pointer[stablePeriod]
	window   *window
	reads    *semaphore.Weighted // of maxReads
	deletes  *semaphore.Weighted // see maxDeletes
	// These limit the log entries about errors that repeat.
	unreachable, dropping rate.Sometimes
	// Letters are the dead letters of the zone's site.
	Letters  *deadletter.Store
	Counters Counters
	// Attempted, if set, is called when Save has stored the result of an attempt: with final once for each call,
	// after its record. Set it before the queue is used.
	Attempted func(inv *api.Invocation, a *wire.Response, final bool)
}

// Open creates the stream and the bucket if they do not exist. bodies stores the large payloads of calls.
func Open(
	ctx context.Context, js jetstream.JetStream, bodies objectstore.Store, cfg Config, log *slog.Logger,
) (*Queue, error) {
	if err := errors.Join(api.CheckName("zone", cfg.Zone), cfg.Validate()); err != nil {
		return nil, fmt.Errorf("asyncq open: %w", err)
	}
	q := &Queue{cfg: cfg, js: js, bodies: bodies, log: log, reads: semaphore.NewWeighted(maxReads), window: newWindow()}
	q.streaks.of = map[string]streak{}
	q.counting = semaphore.NewWeighted(1)
	q.deletes = semaphore.NewWeighted(maxDeletes(js.Conn(), cfg.Replicas))
	q.unreachable.Interval, q.dropping.Interval = time.Minute, time.Second
	q.Letters = deadletter.New(cfg.DeadLetters, cfg.Zone, bodies)
	q.level = fair.NewLevel(q.recordsFull)
	var err error
	q.stream, err = stream(ctx, js, jetstream.StreamConfig{
		Name: "rb_async_" + cfg.Zone, Subjects: []string{subjects(cfg.Zone)},
		Retention: jetstream.WorkQueuePolicy, Storage: jetstream.FileStorage, Replicas: cfg.Replicas,
		MaxMsgs: cfg.MaxPending, MaxBytes: cfg.MaxBytes, Discard: jetstream.DiscardNew, Duplicates: 2 * time.Minute,
	})
	if err != nil {
		return nil, fmt.Errorf("asyncq open stream: %w", err)
	}
	q.clock.Store(&serverClock{q.stream.CachedInfo().TimeStamp, time.Now()})
	if q.records, err = records(ctx, js, &cfg); err != nil {
		return nil, fmt.Errorf("asyncq open records: %w", err)
	}
	return q, nil
}

// CoreConfig returns the settings for the leader's core.
func (q *Queue) CoreConfig(giveUp time.Duration) async.Config {
	cfg := async.Config{MaxRunning: q.cfg.MaxRunning, Keep: q.cfg.Keep, ReportTimeout: q.cfg.AckWait, GiveUp: giveUp}
	if cfg.MaxRunning == AutoRunning {
		cfg.MaxRunning, cfg.Auto = defaultRunning, true
	}
	return cfg
}

// stream opens a stream. It changes the stream only if the settings differ: a scheduler can start while others use
// it.
func stream(ctx context.Context, js jetstream.JetStream, want jetstream.StreamConfig) (jetstream.Stream, error) {
	s, err := js.Stream(ctx, want.Name)
	if err == nil {
		is := &s.CachedInfo().Config
		if slices.Equal(is.Subjects, want.Subjects) && is.Retention == want.Retention && is.Storage == want.Storage &&
			is.Replicas == want.Replicas && is.MaxMsgs == want.MaxMsgs && is.MaxBytes == want.MaxBytes &&
			is.Discard == want.Discard && is.Duplicates == want.Duplicates {
			return s, nil
		}
	}
	if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, err
	}
	return js.CreateOrUpdateStream(ctx, want)
}

// records opens the bucket of records in the same way. It makes the stream of the bucket itself, since the library's
// settings differ in two ways:
//   - A full bucket must remove its oldest records. If it rejected new ones, completed calls would run again and again.
//   - It must be read at its leader. Another replica can lag behind. A reader that misses a record there thinks that an
//     ended call is unknown, or that a canceled one may run.
//
// Both are set in one step. A scheduler that opens the bucket between two steps would read it in a way that the second
// one forbids, until its next start.
func records(ctx context.Context, js jetstream.JetStream, cfg *Config) (jetstream.KeyValue, error) {
	bucket := "rb_records_" + cfg.Zone
	want := jetstream.StreamConfig{
		Name: "KV_" + bucket, Subjects: []string{"$KV." + bucket + ".>"}, AllowRollup: true, DenyDelete: true,
		MaxMsgs: -1, MaxMsgSize: -1, MaxConsumers: -1, Duplicates: min(cfg.Keep, 2*time.Minute),
	}
	s, err := js.Stream(ctx, want.Name)
	if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, err
	}
	if err == nil {
		is := &s.CachedInfo().Config
		if is.MaxAge == cfg.Keep && is.MaxBytes == cfg.MaxRecordBytes && is.Replicas == cfg.Replicas &&
			is.Discard == jetstream.DiscardOld && is.MaxMsgsPerSubject == 1 && !is.AllowDirect {
			return js.KeyValue(ctx, bucket)
		}
		want = *is
		want.Duplicates = min(want.Duplicates, cfg.Keep)
	}
	want.MaxAge, want.MaxBytes, want.Replicas = cfg.Keep, cfg.MaxRecordBytes, cfg.Replicas
	want.Discard, want.MaxMsgsPerSubject, want.AllowDirect = jetstream.DiscardOld, 1, false
	if _, err := js.CreateOrUpdateStream(ctx, want); err != nil {
		return nil, err
	}
	return js.KeyValue(ctx, bucket)
}

func subjects(zone string) string { return "rb.q." + zone + ".*.*.*" }

func (q *Queue) subject(group, tenant, id string) string {
	return "rb.q." + q.cfg.Zone + "." + group + "." + tenant + "." + id
}

// lane stands in the subject of a call that is no member. Only for 0.11.0, which finds calls by it; any word would do.
func lane(tenant string) string {
	h := fnv.New32a()
	h.Write([]byte(tenant))
	return strconv.Itoa(int(h.Sum32() % 16))
}

// Accept writes a call to disk. The same id is accepted once. It returns api.ErrOverloaded if the queue,
// or the tenant's part of it, is full. After api.ErrUnavailable the call may still run.
func (q *Queue) Accept(ctx context.Context, inv *api.Invocation) error {
	b, err := wire.EncodeStored(inv)
	if err != nil {
		return err
	}
	if err := q.checkShare(ctx, inv.Tenant, len(b)); err != nil {
		return err
	}
	_, err = q.publish(ctx, inv, b)
	return err
}

// unavailable wraps an error of JetStream, and hides its text.
func unavailable(verb, id string, err error) error {
	text := "unavailable: the queue of asynchronous calls did not respond; try again later"
	if errors.Is(err, api.ErrNoSpace) {
		text = err.Error()
	}
	return api.Hide(fmt.Errorf("asyncq %s %s: %w: %w", verb, id, api.ErrUnavailable, err), text)
}

// publish writes a call, which is encoded in b, to the stream. added is false if the stream has just had it.
func (q *Queue) publish(ctx context.Context, inv *api.Invocation, b []byte) (added bool, err error) {
	m := &nats.Msg{Subject: q.subject(cmp.Or(inv.Group.Innermost(), lane(inv.Tenant)), inv.Tenant, inv.ID), Data: b}
	if inv.Depth > 0 {
		m.Header = nats.Header{depthHeader: {strconv.Itoa(inv.Depth)}}
	}
	ack, err := retryWrite(ctx, func(ctx context.Context) (*jetstream.PubAck, error) {
		return dedup.Publish(ctx, q.js, m, inv.ID)
	})
	if err != nil {
		var no *jetstream.APIError
		if errors.As(err, &no) &&
			(no.Description == "maximum messages exceeded" || no.Description == "maximum bytes exceeded") {
			return false, fmt.Errorf("%w: the queue is full (limits: %d calls and %d bytes)",
				api.ErrOverloaded, q.cfg.MaxPending, q.cfg.MaxBytes)
		}
		return false, unavailable("accept", inv.ID, err)
	}
	if !ack.Duplicate {
		q.accepted(inv.Tenant, len(b))
	}
	// If this is lost, the leader's next poll finds the call.
	_ = q.js.Conn().Publish(q.notificationSubject(), strconv.AppendUint(nil, ack.Sequence, 10))
	return !ack.Duplicate, nil
}

// Digest returns the SHA-256, in hex, of a payload that travels by reference.
func (q *Queue) Digest(ctx context.Context, inv *api.Invocation) (string, error) {
	info, err := q.bodies.Stat(ctx, inv.PayRef)
	return info.Digest, err
}

// createRecord writes a final record unless there is one.
func (q *Queue) createRecord(ctx context.Context, tenant, id string, a *wire.Response) (written bool, err error) {
	b, err := wire.Encode(a)
	if err != nil {
		return false, fmt.Errorf("asyncq encode record: %w", err)
	}
	seq, err := retryWrite(ctx, func(ctx context.Context) (uint64, error) {
		return q.records.Create(ctx, recordKey(tenant, id), b)
	})
	if errors.Is(err, jetstream.ErrKeyExists) && !undecided(err) { // the library reports a write in flight like this, too
		return false, nil
	}
	if err != nil {
		return false, unavailable("record", id, err)
	}
	q.wrote(ctx, tenant, seq, len(b))
	return true, nil
}

// Cancel writes the final record a for a call that has not completed, and removes the call. A leader that loads the
// call later finds this record. One that already runs it must be told separately. Cancel returns api.ErrNotFound if the
// queue does not know the call.
func (q *Queue) Cancel(ctx context.Context, tenant, id string, a *wire.Response) error {
	if _, pending, err := q.Result(ctx, tenant, id); err != nil || !pending {
		return err
	}
	if written, err := q.createRecord(ctx, tenant, id, a); !written { // a completed call stays for its follow-up
		return err
	}
	if err := q.removeCanceled(ctx, tenant, id); err != nil { // even so, the record keeps the call from running
		q.log.Warn("cannot remove a canceled call from the queue", "id", id, "err", err)
	}
	return nil
}

// removeCanceled does not wait for the leader: in a long queue, the call's turn could come after its record has
// expired.
func (q *Queue) removeCanceled(ctx context.Context, tenant, id string) error {
	raw, err := q.fetch(ctx, 0, q.byID(tenant, id))
	if raw == nil {
		return err
	}
	m, err := q.decode(raw)
	if err != nil {
		return err
	}
	if err := q.Letters.Abandon(ctx, m.Call); err != nil {
		return err
	}
	return q.remove(ctx, m)
}

func recordKey(tenant, id string) string { return tenant + "." + id }

// Result looks up a call. It returns its result if it has completed, pending if it waits or runs, and api.ErrNotFound
// otherwise.
func (q *Queue) Result(ctx context.Context, tenant, id string) (a *wire.Response, pending bool, err error) {
	// The record is written before the call leaves the stream. So if neither is found, the record may have come
	// between the two look-ups: look once more.
	for range 2 {
		if r, err := q.record(ctx, tenant, id); r.Response != nil || err != nil {
			return r.Response, false, err
		}
		if queued, err := q.has(ctx, tenant, id); queued {
			return nil, true, nil
		} else if err != nil {
			return nil, false, unavailable("look up", id, err)
		}
	}
	return nil, false, fmt.Errorf("%w: invocation %s", api.ErrNotFound, id)
}

// record returns a call's final record, or the zero value.
func (q *Queue) record(ctx context.Context, tenant, id string) (async.Record, error) {
	e, err := q.records.Get(ctx, recordKey(tenant, id))
	switch {
	case errors.Is(err, jetstream.ErrKeyNotFound):
		return async.Record{}, nil
	case err != nil:
		return async.Record{}, unavailable("look up", id, err)
	}
	a := &wire.Response{}
	if err := wire.Decode(e.Value(), a); err != nil {
		return async.Record{}, fmt.Errorf("asyncq record %s: %w", id, err)
	}
	return async.Record{Response: a, Written: q.clock.Load().toLocal(e.Created())}, nil
}
