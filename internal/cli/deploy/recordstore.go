package deploy

import (
	"bytes"
	"cmp"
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

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// maxApplyRecords limits those that are listed. A place has few, unless deleting the others keeps failing.
	maxApplyRecords = 10_000
	// maxApplyRecordBytes limits what is read of one. A larger one counts as damaged.
	maxApplyRecordBytes = 256 << 20
)

// applyRecordKey ends with a sequence number, since objects are immutable, and with a random part: records have
// environment values, and a call-only token can pass any object whose key it knows to a function.
var applyRecordKey = regexp.MustCompile(`^[^/]+/[^/]+/(\d{10})-[A-Z2-7]+\.json$`)

// applyRecords are the records of one application. They are objects of the tenant, which every release stores and backs
// up. The newest one counts. The one before it exists only until an apply has changed something.
//
// An object belongs to the place of the gateway that stored it, and the hub gets a copy. So each place that has taken
// an apply keeps a record, and the newest of all counts. Commands up to 0.7.0 number their records by place, so only
// the time of the apply orders them. The sequence number orders the updates of one record.
type applyRecords struct {
	client *client.Client
	app    string
	keys   []string // at the gateway's place, oldest first
	last   uint64   // the highest sequence number
	// missing are the places whose records are unknown, and may be newer.
	missing []string
}

// storedRecord is one of an application's objects. Record is nil if the object is unreadable.
type storedRecord struct {
	*manifest.Record
	key      string // PLACE:KEY unless local
	local    bool
	sequence uint64
}

func (r *storedRecord) appliedAt() time.Time {
	if r.Record == nil {
		return time.Time{}
	}
	return r.Time
}

var errUnreadableRecord = errors.New("is damaged, or was written by a newer rubato")

// load returns the newest record, or nil. Call it first.
func (s *applyRecords) load(ctx context.Context) (*manifest.Record, error) {
	all, err := s.readAll(ctx)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	slices.SortFunc(all, func(a, b storedRecord) int {
		return cmp.Or(a.appliedAt().Compare(b.appliedAt()), cmp.Compare(a.sequence, b.sequence))
	})
	newest := all[len(all)-1]
	for _, r := range all {
		s.last = max(s.last, r.sequence)
		if r.local {
			s.keys = append(s.keys, r.key)
		}
		if r.Record == nil && r.sequence >= newest.sequence { // its time is unknown, so it may be the newest one
			err = fmt.Errorf("the object %s %w", r.key, errUnreadableRecord)
		}
	}
	if err != nil {
		return nil, err
	}
	return newest.Record, nil
}

// readAll reads the records of all places, and resets s. It reads a record only once, although the hub has a copy.
func (s *applyRecords) readAll(ctx context.Context) (all []storedRecord, _ error) {
	objects, err := s.client.Objects(ctx, objectstore.ApplyDir+s.app+"/", maxApplyRecords)
	if err != nil {
		return nil, err
	}
	remote, err := s.client.RemoteRecords(ctx, s.app)
	if err != nil {
		return nil, err
	}
	s.keys = nil
	s.missing = remote.Missing
	var keys []string
	for _, o := range objects {
		keys = append(keys, o.Key)
	}
	done := map[string]bool{}
	failedAt := map[string]string{}
	for _, key := range append(keys, remote.Keys...) {
		place, name := api.SplitPlace(key)
		parts := applyRecordKey.FindStringSubmatch(name)
		if parts == nil || done[name] {
			continue
		}
		record, err := s.read(ctx, key)
		switch {
		case errors.Is(err, api.ErrNotFound): // another apply has just deleted it
		case err != nil && place == "":
			return nil, err
		case err != nil:
			failedAt[name] = place
		default:
			sequence, _ := strconv.ParseUint(parts[1], 10, 64) // it has ten digits
			all = append(all, storedRecord{Record: record, key: key, local: place == "", sequence: sequence})
			done[name] = true
			delete(failedAt, name)
		}
	}
	for _, place := range failedAt {
		s.missing = append(s.missing, place)
	}
	slices.Sort(s.missing)
	s.missing = slices.Compact(s.missing)
	return all, nil
}

// read returns nil for an object that is no record of this application in a known format.
func (s *applyRecords) read(ctx context.Context, key string) (*manifest.Record, error) {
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
	decoded := json.Unmarshal(content, r) == nil
	if !decoded || r.Format != manifest.RecordFormat || r.App != s.app || r.Before == nil {
		return nil, nil
	}
	return r, nil
}

// add stores the newest record, and deletes all others of this place but the last keep of them.
func (s *applyRecords) add(ctx context.Context, r *manifest.Record, keep int) error {
	content, err := json.Marshal(r)
	if err != nil {
		return err
	}
	s.last++
	key := fmt.Sprintf("%s%s/%010d-%s.json", objectstore.ApplyDir, s.app, s.last, rand.Text())
	open := func() (io.Reader, error) { return bytes.NewReader(content), nil }
	if _, err := s.client.Put(ctx, key, int64(len(content)), open); err != nil {
		return err
	}
	s.keys = append(s.keys, key)
	_ = s.remove(ctx, s.keys[:max(0, len(s.keys)-1-keep)]...) // they do not count, and the next apply deletes them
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
