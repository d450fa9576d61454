package sim

import (
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/nodeagent"
)

// S3 describes a function with api.Extras.S3. It downloads its call's object itself, through the node's caching proxy,
// then computes, and then uploads its output over the same link.
type S3 struct {
	// NoHints: the payload does not name the object in a form that gateways recognize.
	NoHints bool
	// NoSizes: the payload has only its bucket and key.
	NoSizes bool
	// Output is the size of the upload, relative to the object; 0 means none.
	Output float64
	// Next is the function that the upload's event starts, as its index plus 1; 0 means none.
	Next int
}

func (s S3) validate(self, functions int) error {
	// A later function, so that no chain is endless.
	if !(s.Output >= 0 && s.Output <= 100) || s.Next != 0 && (s.Next <= self+1 || s.Next > functions || s.Output == 0) {
		return invalid("s3: output %v: want 0-100 times the input, and as next a later function that gets an output",
			s.Output)
	}
	return nil
}

// nameObject makes a call of f read an object from S3, if f uses a store. Its context carries the ground truth to the
// node.
func (f *Function) nameObject(inv *api.Invocation, name string, bytes int64) {
	o := api.Object{Key: api.S3Key(f.Spec.Tenant, f.Spec.S3, "sim", name), Bytes: bytes}
	if f.Spec.S3 == "" {
		return
	}
	inv.Inputs, inv.Context = nil, o.Key+" "+strconv.FormatInt(bytes, 10)
	if f.S3.NoSizes {
		o.Bytes = 0
	}
	if !f.S3.NoHints {
		inv.Hints = []api.Object{o}
	}
}

// objectOf returns what nameObject has named; Bytes is 0 for other calls.
func objectOf(inv *api.Invocation) (o api.Object) {
	key, bytes, _ := strings.Cut(inv.Context, " ")
	if api.IsS3Key(key) {
		o.Key = key
		o.Bytes, _ = strconv.ParseInt(bytes, 10, 64) // nameObject has written it
	}
	return o
}

// s3Entry is an entry of a node's proxy. While it is being downloaded, further readers wait for it.
type s3Entry struct {
	complete bool
	readers  []func()
}

// s3Call is an execution that reads from S3.
type s3Call struct {
	inv      *api.Invocation
	use      api.S3Use
	download time.Duration
}

// afterRoundTrip calls then after a request to the store, unless the node has crashed by then.
func (f *fleet) afterRoundTrip(n *node, then func()) {
	gen := n.gen
	f.loop.at(f.loop.now+int64(n.group.StoreRTT), event{kind: evDo, ref: f.loop.payloads.put(func() {
		if n.up && n.gen == gen {
			then()
		}
	})})
}

// cache adds an entry to n's proxy, which keeps no small objects. The core may evict it at once.
func (f *fleet) cache(n *node, o api.Object, e *s3Entry, upload bool) {
	if o.Bytes < api.LocalityBytes {
		return
	}
	if n.s3 == nil {
		n.s3 = map[string]*s3Entry{}
	}
	n.s3[o.Key] = e
	f.step(n, &nodeagent.Event{Kind: nodeagent.EvCached, Key: o.Key, Bytes: o.Bytes, Upload: upload})
}

// readS3 gets the object of a call, and then begins its computation w.
func (f *fleet) readS3(n *node, call *api.Invocation, w work) {
	o, began := objectOf(call), f.loop.now
	w.s3 = &s3Call{inv: call, use: api.S3Use{Hits: 1, SavedBytes: o.Bytes}}
	compute := func() {
		if r := n.run(call.ID); r != nil && r.serial == w.serial { // it has not been stopped
			f.hardware.compute(n, w)
		}
	}
	f.afterRoundTrip(n, func() {
		e := n.s3[o.Key]
		if e == nil {
			e, w.s3.use = &s3Entry{}, api.S3Use{Misses: 1, DownloadedBytes: o.Bytes}
			f.download(n, work{left: float64(o.Bytes), what: doS3, key: o.Key, done: func() {
				e.complete = true
				for _, reader := range e.readers {
					reader()
				}
			}}, nil)
		}
		if f.cache(n, o, e, false); e.complete {
			compute()
		} else {
			e.readers = append(e.readers, func() {
				w.s3.download = time.Duration(f.loop.now - began)
				compute()
			})
		}
	})
}

// writeS3 uploads the output of a computation, starts the next function, and then calls done.
func (f *fleet) writeS3(n *node, w *work, done func()) {
	fn, in := &f.cfg.Functions[w.fn], objectOf(w.s3.inv)
	bytes, id := int64(fn.S3.Output*float64(in.Bytes)), w.s3.inv.ID
	if bytes == 0 || w.crashes {
		done()
		return
	}
	name := strconv.FormatUint(noiseKey(id), 16)
	o := api.Object{Key: api.S3Key(fn.Spec.Tenant, fn.Spec.S3, "sim", name), Bytes: bytes}
	f.cache(n, o, &s3Entry{complete: true}, true)
	var direction Kernel
	if n.group.Duplex {
		direction = uplink
	}
	f.hardware.transfer(n, work{left: float64(bytes), what: doS3, kernel: direction, key: o.Key, done: func() {
		f.afterRoundTrip(n, func() {
			if fn.S3.Next > 0 {
				next := &f.cfg.Functions[fn.S3.Next-1]
				inv := &api.Invocation{Tenant: next.Spec.Tenant, Function: next.Spec.Name, Async: true}
				next.nameObject(inv, name, bytes)
				f.begin(int32(fn.S3.Next-1), noiseKey(id)>>24, inv, noCaller) // its noise is the same under every policy
			}
			done()
		})
	}})
}
