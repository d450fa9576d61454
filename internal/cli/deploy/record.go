package deploy

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

const (
	// applyRecordDir is the prefix of the objects that hold records.
	applyRecordDir = "rubato-apply/"
	// maxApplyRecords limits those that are listed. There are two at most, unless deleting the others keeps failing.
	maxApplyRecords = 10_000
	// maxApplyRecordBytes limits what is read of one. A larger one counts as damaged.
	maxApplyRecordBytes = 256 << 20
	// finishTimeout limits the update of a record after the last step, which an interrupt does not cancel.
	finishTimeout = 15 * time.Second
)

// applyRecordKey ends with a sequence number, since objects are immutable, and with a random part: records have
// environment values, and a call-only token can pass any object whose key it knows to a function.
var applyRecordKey = regexp.MustCompile(`^[^/]+/[^/]+/(\d{10})-[A-Z2-7]+\.json$`)

// applyRecords are the records of one application. They are objects of the tenant, which every release stores and backs
// up. The newest one counts. The one before it exists only until an apply has changed something.
type applyRecords struct {
	client *client.Client
	app    string
	keys   []string // oldest first
	last   uint64   // the highest sequence number
}

// load returns the newest record, or nil. Call it first.
func (s *applyRecords) load(ctx context.Context) (*manifest.Record, error) {
	objects, err := s.client.Objects(ctx, applyRecordDir+s.app+"/", maxApplyRecords)
	s.keys = nil
	for _, o := range objects {
		if m := applyRecordKey.FindStringSubmatch(o.Key); m != nil {
			s.keys = append(s.keys, o.Key)
			s.last, _ = strconv.ParseUint(m[1], 10, 64) // it has ten digits
		}
	}
	if err != nil || len(s.keys) == 0 {
		return nil, err
	}
	key := s.keys[len(s.keys)-1]
	body, _, err := s.client.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	content, err := io.ReadAll(io.LimitReader(body, maxApplyRecordBytes))
	if err != nil {
		return nil, err
	}
	r := &manifest.Record{}
	if json.Unmarshal(content, r) != nil || r.Format != manifest.RecordFormat || r.App != s.app || r.Before == nil {
		return nil, fmt.Errorf("the object %s %w", key, errUnreadableRecord)
	}
	return r, nil
}

var errUnreadableRecord = errors.New("is damaged, or was written by a newer rubato")

// add stores the newest record, and deletes all others but the last keep of them.
func (s *applyRecords) add(ctx context.Context, r *manifest.Record, keep int) error {
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	s.last++
	key := fmt.Sprintf("%s%s/%010d-%s.json", applyRecordDir, s.app, s.last, rand.Text())
	open := func() (io.Reader, error) { return bytes.NewReader(content), nil }
	if _, err := s.client.Put(ctx, key, int64(len(content)), open); err != nil {
		return err
	}
	s.keys = append(s.keys, key)
	_ = s.remove(ctx, s.keys[:max(0, len(s.keys)-1-keep)]...) // they no longer count, and the next apply deletes them
	return nil
}

// settle notes that nobody wants the rest of an incomplete apply, so that the next one does not continue it.
func (s *applyRecords) settle(ctx context.Context, r *manifest.Record) error {
	if r == nil || r.Complete {
		return nil
	}
	r.Complete = true
	return s.add(ctx, r, 0)
}

func (s *applyRecords) remove(ctx context.Context, keys ...string) error {
	for _, key := range slices.Clone(keys) {
		if err := s.client.Remove(ctx, key); err != nil {
			return err
		}
		s.keys = slices.DeleteFunc(s.keys, func(k string) bool { return k == key })
	}
	return nil
}

// recorded calls carryOut, and records what the plan replaces. The record is stored first, so that an apply that is
// killed can be rolled back too. Without a record the apply still runs: it may be what frees a full store.
func (a *Applier) recorded(ctx context.Context, plan *manifest.Plan, carryOut func() error) error {
	store := &applyRecords{client: a.Client, app: plan.App}
	var r *manifest.Record
	err := a.Step(ctx, func(ctx context.Context) (err error) {
		r, err = a.beginRecord(ctx, store, plan)
		return err
	})
	if err != nil && len(plan.Changes) > 0 && ctx.Err() == nil {
		warn(a.Stderr, "this apply is not recorded, and cannot be rolled back: "+err.Error())
	}
	failure := carryOut()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	switch {
	case r != nil:
		return a.finishRecord(ctx, store, r, failure)
	case len(plan.Changes) > 0 && plan.Changes[0].Done:
		_ = store.remove(ctx, store.keys...) // a rollback would undo two applies; if they stay, its plan says so
	}
	return failure
}

// beginRecord returns the record to finish after the plan, or nil.
func (a *Applier) beginRecord(ctx context.Context, store *applyRecords, plan *manifest.Plan) (*manifest.Record, error) {
	last, err := store.load(ctx)
	if err != nil && !errors.Is(err, errUnreadableRecord) {
		return nil, err
	}
	if len(plan.Changes) == 0 {
		return nil, store.settle(ctx, last)
	}
	r := manifest.NewRecord(time.Now(), plan, a.state, last)
	if err := store.add(ctx, r, 1); err != nil {
		return nil, err
	}
	return r, nil
}

// finishRecord replaces the previous record, unless the apply has failed without changing anything. It returns failure,
// the error of the plan, with a hint.
func (a *Applier) finishRecord(ctx context.Context, store *applyRecords, r *manifest.Record, failure error) error {
	state, err := readState(ctx, a.Client)
	switch {
	case err != nil:
	case failure != nil && r.Same(a.state, state):
		err = store.remove(ctx, store.keys[len(store.keys)-1])
	default:
		r.Finish(state, failure == nil)
		err = store.add(ctx, r, 0)
		if failure != nil {
			failure = fmt.Errorf("%w, or rubato rollback --app %s to undo it", failure, r.App)
		}
	}
	if err != nil {
		warn(a.Stderr, "the record for rubato rollback says that this apply was interrupted: "+err.Error())
	}
	return failure
}
