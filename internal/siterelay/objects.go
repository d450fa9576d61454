package siterelay

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/jsstore"
)

const (
	// maxObjectRequests limits those that one link has in progress. Further ones are rejected.
	maxObjectRequests = 256
	objectTimeout     = 5 * time.Second
	// maxLedgers limits those of one zone or site in a month. It begins a new one only when it has lost its store.
	maxLedgers = 16
)

// objects serves wire.ObjectRequest. It is safe for concurrent use.
type objects struct {
	conn    *nats.Conn
	bucket  func(site string, bucket wire.Bucket) jsstore.Config
	stores  sync.Map // *jsstore.Store by the name of its bucket
	writing sync.Map // the prefixes of the ledgers that are being written
}

// serveObject replies to a request that has passed the policy, without delaying the next frames.
func (l *link) serveObject(t *ticket, site string, request []byte) {
	reply := func(r wire.ObjectReply, err error) {
		if err != nil {
			r = wire.ObjectReply{Code: api.CodeOf(err), Message: err.Error()}
		}
		data, err := wire.Encode(&r)
		l.warn(err)
		l.sendReply(t, data)
	}
	if !tasks.Notify(l.serving) {
		reply(wire.ObjectReply{}, fmt.Errorf("%w: too many requests for objects", api.ErrUnavailable))
		return
	}
	l.tasks.Go(func() {
		defer func() { <-l.serving }()
		ctx, cancel := context.WithTimeout(l.tasks.Ctx, objectTimeout)
		defer cancel()
		reply(l.objects.serve(ctx, site, request))
	})
}

func (o *objects) serve(ctx context.Context, site string, request []byte) (r wire.ObjectReply, _ error) {
	var req wire.ObjectRequest
	if err := wire.Decode(request, &req); err != nil {
		return r, err
	}
	store, err := o.open(ctx, site, req.Bucket)
	if err != nil {
		return r, fmt.Errorf("%w: site %s does not reply", api.ErrUnavailable, site)
	}
	var info objectstore.Info
	switch {
	case len(req.Data) > 0:
		info, err = o.putLedger(ctx, store, &req)
	case req.Chunks > 0:
		info, r.Data, r.Cursor, err = store.Chunks(ctx, req.Key, req.Cursor, req.Chunks, wire.MaxObjectData)
		cutRange(&req, &r)
	default:
		info, err = store.Stat(ctx, req.Key)
	}
	r.Bytes, r.Digest, r.StoredMs = info.Bytes, info.Digest, info.Stored.UnixMilli()
	return r, err
}

// cutRange keeps the bytes that a request asks for. If some follow them, the cursor stays.
func cutRange(req *wire.ObjectRequest, r *wire.ObjectReply) {
	if req.Length <= 0 {
		return
	}
	start := min(max(req.Offset, 0), len(r.Data))
	r.Data = r.Data[start:]
	if len(r.Data) > req.Length {
		r.Data = r.Data[:req.Length]
		r.Cursor = req.Cursor
		r.Offset = start + req.Length
	}
}

func (o *objects) open(ctx context.Context, site string, bucket wire.Bucket) (*jsstore.Store, error) {
	cfg := o.bucket(site, bucket)
	if store, ok := o.stores.Load(cfg.Bucket); ok {
		return store.(*jsstore.Store), nil
	}
	js, err := jetstream.NewWithDomain(o.conn, site)
	if err != nil {
		return nil, err
	}
	store, err := jsstore.Open(ctx, js, cfg)
	if err == nil {
		o.stores.Store(cfg.Bucket, store)
	}
	return store, err
}

// putLedger stores the only kind of object that a site may write. One at a time, since concurrent writes of a key leave
// chunks behind.
func (o *objects) putLedger(ctx context.Context, in *jsstore.Store, req *wire.ObjectRequest) (objectstore.Info, error) {
	place := path.Dir(req.Key) + "/"
	if _, busy := o.writing.LoadOrStore(place, true); busy {
		return objectstore.Info{}, fmt.Errorf("%w: %s is being written", api.ErrUnavailable, place)
	}
	defer o.writing.Delete(place)
	all, err := objectstore.List(ctx, in, place, maxLedgers)
	if len(all) == maxLedgers && !slices.ContainsFunc(all, func(i objectstore.Info) bool { return i.Key == req.Key }) {
		err = fmt.Errorf("%w: %s has %d ledgers", api.ErrOverloaded, place, maxLedgers)
	}
	if err != nil {
		return objectstore.Info{}, err
	}
	return in.Put(ctx, req.Key, bytes.NewReader(req.Data))
}
