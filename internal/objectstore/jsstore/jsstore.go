// Package jsstore implements objectstore.Store with NATS' object store. A bucket is a JetStream stream: an object is
// split into chunks, and a record describes it. The package does not cache objects, but caches their metadata once they
// were listed. It is safe for concurrent use, and no goroutine runs longer than a call.
//
// It reads chunks with direct gets, several per request (fetch.go). The client library's ObjectStore.Get is not used,
// because it
//   - aborts a read after 5 s if the context has no deadline;
//   - waits for the deadline if the object is replaced or deleted while it is read;
//   - leaks a subscription if the reader is closed while no chunk is in flight.
//
// A request costs one round trip. In return, a slow reader uses no resources of the server, and a reader gets an error
// soon if its object changes. Uploads send one chunk after another (upload.go).
package jsstore

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/fair"
	"github.com/rubato-faas/rubato/internal/base/pace"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Config describes a bucket. It has an effect only when the bucket is created.
type Config struct {
	// Bucket is the name of the bucket: letters, digits, - and _.
	Bucket string `koanf:"bucket" doc:"bucket name"`
	// Replicas is how many servers have each object (1-5, default 1). With 3, one server can fail.
	Replicas int `koanf:"replicas" doc:"JetStream replicas, 1-5; use 3 with three NATS servers"`
	// MaxBytes limits the bucket (default 8 GiB). When it is full, Put returns api.ErrOverloaded. Create does so
	// earlier for tenants with more than fair.Times the free space. With DropOldest, the oldest objects are deleted
	// instead.
	MaxBytes int64 `koanf:"max_bytes" doc:"maximum bucket size, which JetStream reserves"`
	// NoConsumer lists objects one by one, for a bucket on which daemons have no permission to create consumers.
	NoConsumer bool `koanf:"-"`
	// TTL is the age at which objects are deleted. 0 (default) keeps them.
	TTL time.Duration `koanf:"ttl" doc:"age at which objects expire; 0s means never"`
	// DropOldest makes a full bucket delete its oldest objects instead of rejecting new ones.
	DropOldest bool `koanf:"-"`
	// InMemory keeps the bucket in the memory of the servers, for tests.
	InMemory bool `koanf:"in_memory" doc:"keep the bucket in memory, for tests"`
	// ChunkBytes is the size of a chunk (1 KiB - 768 KiB, default 256 KiB). A message can have 1 MiB. Larger chunks
	// need fewer round trips, but other messages on the connection wait longer.
	ChunkBytes int `koanf:"chunk_bytes" doc:"chunk size, 1 KiB to 768 KiB"`
	// OpTimeout limits each round trip (default 5s).
	OpTimeout time.Duration `koanf:"op_timeout" doc:"timeout of one round trip"`
	// Link, unless nil, paces the reads of a bucket at another site. All its buckets share one.
	Link *pace.Window `koanf:"-"`
}

// DefaultConfig has one replica, on disk.
func DefaultConfig() Config {
	return Config{Bucket: "rubato", Replicas: 1, MaxBytes: 8 << 30, ChunkBytes: 256 << 10, OpTimeout: 5 * time.Second}
}

// Validate reports all errors at once.
func (c *Config) Validate() error {
	v := api.Validator{Prefix: "object store: "}
	v.Require(c.Bucket != "", "bucket: want a name")
	v.Require(c.Replicas >= 1 && c.Replicas <= 5, "replicas %d: want 1-5", c.Replicas)
	v.Require(c.MaxBytes >= 1, "max_bytes %d: want at least 1", c.MaxBytes)
	v.Require(c.TTL >= 0, "ttl %v: want at least 0", c.TTL)
	v.Require(c.ChunkBytes >= 1<<10 && c.ChunkBytes <= 768<<10, "chunk_bytes %d: want 1024-%d", c.ChunkBytes, 768<<10)
	v.Require(c.OpTimeout > 0, "op_timeout %v: want more than 0", c.OpTimeout)
	return v.Err()
}

// Store is one bucket.
type Store struct {
	cfg    Config
	js     jetstream.JetStream
	stream jetstream.Stream // the stream of the bucket; reads from any replica
	// leader reads from the stream's leader. If the server does not allow this, leader is nil, and deniedSubject is the
	// subject that the permissions lack.
	leader        jetstream.Stream
	deniedSubject string
	reads         chan struct{} // an element for each chunk in transit to a reader
	writes        pace.Window   // of uploads over a link; a write takes longer than a read, since it needs a quorum
	index         index
	level         *fair.Level // of the bucket
	tenantUsage   tenantUsage
}

var _ objectstore.Store = (*Store)(nil)

// New opens a bucket, or creates it if it is missing.
func New(ctx context.Context, js jetstream.JetStream, cfg Config) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("jsstore new: %w", err)
	}
	if err := create(ctx, js, cfg); err != nil {
		return nil, wrap("open", cfg.Bucket, err)
	}
	return Open(ctx, js, cfg)
}

// Open opens a bucket that exists.
func Open(ctx context.Context, js jetstream.JetStream, cfg Config) (*Store, error) {
	var err error
	s := &Store{cfg: cfg, js: js, reads: make(chan struct{}, maxReads), index: index{busy: make(chan struct{}, 1)}}
	s.level = fair.NewLevel(s.usage)
	name := "OBJ_" + cfg.Bucket
	if s.stream, err = js.Stream(ctx, name); err != nil {
		return nil, wrap("open", cfg.Bucket, err)
	}
	if s.deniedSubject, err = deniedSubject(ctx, js, name, cfg.OpTimeout); err == nil && s.deniedSubject == "" {
		s.leader, err = atLeader(ctx, js, name)
	}
	if err != nil {
		return nil, wrap("open", cfg.Bucket, err)
	}
	return s, nil
}

// TTL returns the age at which the bucket deletes objects, or 0 for never. An existing bucket may have another TTL
// than the configuration.
func (s *Store) TTL() time.Duration { return s.stream.CachedInfo().Config.MaxAge }

// Lacks returns where an existing bucket falls short of the configuration, and which permission is missing, with the
// way to correct both. It returns "" if nothing is missing.
func (s *Store) Lacks() string {
	var lacks []string
	if has := s.configDrift(); has != "" {
		lacks = append(lacks, has)
	}
	if s.deniedSubject != "" {
		lacks = append(lacks, fmt.Sprintf("bucket %s is read from any replica, which may be out of date: in nats.conf, "+
			"allow this daemon's user to publish %q, and restart the daemon", s.cfg.Bucket, s.deniedSubject))
	}
	return strings.Join(lacks, "; ")
}

// configDrift returns the part of Lacks about the bucket.
func (s *Store) configDrift() string {
	has := s.stream.CachedInfo().Config
	var flags string
	if has.Replicas < s.cfg.Replicas {
		flags += fmt.Sprintf(" --replicas=%d", s.cfg.Replicas)
	}
	if has.MaxBytes > 0 && has.MaxBytes < s.cfg.MaxBytes {
		flags += fmt.Sprintf(" --max-bytes=%d", s.cfg.MaxBytes)
	}
	if s.cfg.DropOldest && has.Discard != jetstream.DiscardOld {
		flags += " --discard=old"
	}
	if flags == "" {
		return ""
	}
	return fmt.Sprintf("bucket %s has other settings, with %d replicas and %d bytes: nats stream edit %s%s",
		s.cfg.Bucket, has.Replicas, has.MaxBytes, has.Name, flags)
}

// create creates the bucket if it is missing. The stream is that of the library's CreateObjectStore, which cannot set
// the discard policy.
func create(ctx context.Context, js jetstream.JetStream, cfg Config) error {
	if _, err := js.ObjectStore(ctx, cfg.Bucket); !errors.Is(err, jetstream.ErrBucketNotFound) {
		return err
	}
	stream := jetstream.StreamConfig{
		Name: "OBJ_" + cfg.Bucket, Subjects: []string{"$O." + cfg.Bucket + ".C.>", "$O." + cfg.Bucket + ".M.>"},
		Replicas: cfg.Replicas, MaxBytes: cfg.MaxBytes, MaxAge: cfg.TTL, Discard: jetstream.DiscardNew,
		AllowRollup: true, AllowDirect: true,
	}
	if cfg.InMemory {
		stream.Storage = jetstream.MemoryStorage
	}
	if cfg.DropOldest {
		stream.Discard = jetstream.DiscardOld
	}
	_, err := js.CreateStream(ctx, stream)
	if errors.Is(err, jetstream.ErrStreamNameAlreadyInUse) { // another daemon was faster, with another configuration
		return nil
	}
	return err
}

// Repair gives the bucket the policy of Config.DropOldest, if it lacks that. Releases up to 0.4.0 set it in a second
// request, which an interrupted start omits. All other settings stay, since operators change them by hand. Call it
// before the store is used.
func (s *Store) Repair(ctx context.Context) error {
	has := s.stream.CachedInfo().Config
	if !s.cfg.DropOldest || has.Discard == jetstream.DiscardOld {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.OpTimeout)
	defer cancel()
	has.Discard = jetstream.DiscardOld
	stream, err := s.js.UpdateStream(ctx, has)
	if err != nil {
		return wrap("repair", s.cfg.Bucket, err)
	}
	s.stream = stream
	return nil
}

// Put implements objectstore.Store. If two callers put the same key at the same time, both succeed, and the last
// record wins. The chunks of the other object may stay until the bucket's TTL.
func (s *Store) Put(ctx context.Context, key string, r io.Reader) (objectstore.Info, error) {
	if err := objectstore.CheckKey(key); err != nil {
		return objectstore.Info{}, fmt.Errorf("jsstore put: %w", err)
	}
	oi, err := s.put(ctx, key, r)
	if err != nil {
		return objectstore.Info{}, wrap("put", key, err)
	}
	return info(oi)
}

// fullReader fills each buffer, because every Read becomes a chunk, and a network connection returns short reads. It
// passes on io.ErrUnexpectedEOF, which means that the sender has disconnected. It fails when its context is done.
type fullReader struct {
	ctx context.Context
	r   io.Reader
}

func (f fullReader) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		if err = f.ctx.Err(); err != nil {
			break
		}
		var k int
		k, err = f.r.Read(p[n:])
		n += k
	}
	return n, err
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, key string) (objectstore.Info, error) {
	oi, err := s.meta(ctx, key)
	if err != nil {
		return objectstore.Info{}, wrap("stat", key, err)
	}
	return info(oi)
}

// meta returns the record of a key, or jetstream.ErrObjectNotFound if there is none.
func (s *Store) meta(ctx context.Context, key string) (*jetstream.ObjectInfo, error) {
	if err := objectstore.CheckKey(key); err != nil {
		return nil, err
	}
	oi, _, err := s.last(ctx, s.metaSubject(key))
	if errors.Is(err, jetstream.ErrMsgNotFound) || err == nil && oi.Deleted {
		return nil, jetstream.ErrObjectNotFound
	}
	return oi, err
}

// Delete implements objectstore.Store. It removes the key's record, and then the bytes. The client library would first
// write a marker for the deleted key. Markers would add up, because each payload has its own key, and a full bucket
// could not take a marker and so never be emptied.
func (s *Store) Delete(ctx context.Context, key string) error {
	if err := objectstore.CheckKey(key); err != nil {
		return fmt.Errorf("jsstore delete: %w", err)
	}
	subject := s.metaSubject(key)
	oi, seq, err := s.last(ctx, subject)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil
	}
	if err != nil {
		return wrap("delete", key, err)
	}
	// Only records up to this one are removed: a later Put stays. If the caller has canceled by now, nothing is
	// removed.
	if err := s.purge(ctx, jetstream.WithPurgeSubject(subject), jetstream.WithPurgeSequence(seq+1)); err != nil {
		return wrap("delete", key, err)
	}
	if err := s.purge(context.WithoutCancel(ctx), jetstream.WithPurgeSubject(s.chunkSubject(oi))); err != nil {
		return wrap("delete", key, err)
	}
	if tenant := objectstore.TenantOf(key); tenant != "" {
		s.count(tenant, 0, -int64(oi.Size)-recordBytes)
	}
	return nil
}

// purge removes messages. It retries if no reply comes, because a second purge does no harm.
func (s *Store) purge(ctx context.Context, what ...jetstream.StreamPurgeOpt) (err error) {
	for range publishAttempts {
		limited, cancel := context.WithTimeout(ctx, s.cfg.OpTimeout)
		err = s.stream.Purge(limited, what...)
		cancel()
		if err == nil || rejected(err) || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// rejected reports whether err is the server's reply: with one of the codes, or with any if none is given.
func rejected(err error, codes ...jetstream.ErrorCode) bool {
	e, ok := errors.AsType[*jetstream.APIError](err)
	return ok && (len(codes) == 0 || slices.Contains(codes, e.ErrorCode))
}

// backOff waits after an attempt, which is counted from 1. It returns false if ctx is done first.
func backOff(ctx context.Context, attempt int) bool {
	return tasks.Sleep(ctx, chunkRetryDelay<<(attempt-1))
}

// metaPrefix returns the prefix of the subjects of all records.
func (s *Store) metaPrefix() string { return "$O." + s.cfg.Bucket + ".M." }

func (s *Store) metaSubject(key string) string {
	return s.metaPrefix() + base64.URLEncoding.EncodeToString([]byte(key))
}

// info converts a record of the client library.
func info(oi *jetstream.ObjectInfo) (objectstore.Info, error) {
	sum, err := jetstream.DecodeObjectDigest(oi.Digest)
	if err != nil {
		return objectstore.Info{}, fmt.Errorf("jsstore info %s: digest %q: %w", oi.Name, oi.Digest, err)
	}
	return objectstore.Info{Key: oi.Name, Bytes: int64(oi.Size), Digest: hex.EncodeToString(sum), Stored: oi.ModTime}, nil
}

// storeFull is the server's error code for a full stream.
const storeFull jetstream.ErrorCode = 10077

// wrap adds one of this project's errors to an error of the client library, and then hides the library's text.
func wrap(verb, what string, err error) error {
	var kind error
	var why string
	switch {
	case errors.Is(err, api.ErrNoSpace): // also if it showed as a timeout
	case errors.Is(err, jetstream.ErrObjectNotFound), errors.Is(err, jetstream.ErrBucketNotFound):
		kind, why = api.ErrNotFound, "no such object"
	case errors.Is(err, context.Canceled):
		kind, why = api.ErrCanceled, "the object store had not responded yet"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, nats.ErrTimeout):
		kind, why = api.ErrDeadline, "the object store did not respond in time; try again later"
	case errors.Is(err, nats.ErrConnectionClosed), errors.Is(err, nats.ErrNoResponders),
		errors.Is(err, nats.ErrDisconnected), errors.Is(err, jetstream.ErrNoStreamResponse),
		errors.Is(err, jetstream.ErrAsyncPublishTimeout), rejected(err, noLeader):
		kind, why = api.ErrUnavailable, "the object store cannot be reached; try again later"
	case rejected(err, storeFull):
		kind, why = api.ErrOverloaded, "the object store is full"
	}
	if kind == nil {
		return api.Hide(fmt.Errorf("jsstore %s %s: %w", verb, what, err), err.Error())
	}
	return api.Hide(fmt.Errorf("jsstore %s %s: %w: %w", verb, what, kind, err), kind.Error()+": "+why)
}
