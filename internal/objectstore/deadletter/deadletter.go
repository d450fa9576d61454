// Package deadletter keeps what asynchronous calls leave in a site's object bucket: dead letters, the marks of
// groups, and the large payloads that a call hands to its destination. It enforces their quotas and their retention.
// Leaders write through package asyncq; gateways list, resend and delete. A Store is safe for concurrent use.
package deadletter

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// Config has the limits of one tenant at one site.
type Config struct {
	// Keep is the age at which Sweep deletes dead letters and handoffs.
	Keep time.Duration `koanf:"keep" doc:"retention of dead letters, and of large payloads for destinations"`
	// MaxCount and MaxBytes are the quota. Above it, sources block, and functions that still fail get no new calls.
	MaxCount int   `koanf:"max_count" doc:"dead letters per tenant above which failing functions get 429; 0 keeps none"`
	MaxBytes int64 `koanf:"max_bytes" doc:"size of a tenant's dead letters above which failing functions get 429"`
	// Above MaxHandoffBytes, Handoff returns api.ErrOverloaded.
	MaxHandoffBytes int64 `koanf:"max_handoff_bytes" doc:"maximum size of a tenant's large payloads for destinations"`
}

// DefaultConfig keeps letters for as long as Amazon SQS can.
func DefaultConfig() Config {
	return Config{Keep: 14 * 24 * time.Hour, MaxCount: 10_000, MaxBytes: 256 << 20, MaxHandoffBytes: 1 << 30}
}

// Validate reports all errors at once.
func (c *Config) Validate() error {
	v := api.Validator{Prefix: "dead_letters: "}
	v.Require(c.Keep >= time.Second, "keep %v: want at least 1s", c.Keep)
	v.Require(c.MaxCount >= 0, "max_count %d: want at least 0", c.MaxCount)
	v.Require(c.MaxBytes > 0, "max_bytes %d: want more than 0", c.MaxBytes)
	v.Require(c.MaxHandoffBytes > 0, "max_handoff_bytes %d: want more than 0", c.MaxHandoffBytes)
	return v.Err()
}

// Letter describes a call that has failed for good.
type Letter struct {
	ID        string   `json:"id"`
	Function  string   `json:"function"`
	Qualifier string   `json:"qualifier,omitempty"`
	Zone      string   `json:"zone"` // that had queued the call
	FailedMs  int64    `json:"failed_ms"`
	Attempts  int      `json:"attempts"`
	Code      api.Code `json:"code"`
	Reason    string   `json:"reason"`
	// Response is what the function returned last, such as an error document.
	Response     string   `json:"response,omitempty"`
	PayloadBytes int64    `json:"payload_bytes"`
	Inputs       []string `json:"inputs,omitempty"`
	// Groups are those that have failed with the call, outermost first. It is the final call of After, if that is set.
	Groups []string `json:"groups,omitempty"`
	After  string   `json:"after,omitempty"`
}

// maxText limits Reason and Response. The rest is cut off.
const maxText = 4 << 10

// header is the first line of a letter's object. The payload follows.
type header struct {
	Letter
	Call []byte `json:"call"` // from wire.EncodeStored, without payload
}

// Store has the dead letters of a site, as one of its zones sees them.
type Store struct {
	// Account, if set, returns a tenant's account or nil. Set it before Sweep runs.
	Account func(tenant string) *api.Account

	cfg     Config
	zone    string
	objects objectstore.Store
	usage   usage
}

// New returns the store in a site's own bucket.
func New(cfg Config, zone string, objects objectstore.Store) *Store {
	return &Store{cfg: cfg, zone: zone, objects: objects}
}

// Add keeps a call and its payload, unless Has reports it. Of l, it uses the fields from Attempts to Response. It
// returns api.ErrOverloaded if the bucket is full, or, without force, the tenant's quota.
func (s *Store) Add(ctx context.Context, inv *api.Invocation, payload []byte, l Letter, force bool) (bool, error) {
	if has, err := s.Has(ctx, inv); has || err != nil {
		return false, err
	}
	l.ID, l.Function, l.Qualifier, l.Zone = inv.ID, inv.Function, inv.Qualifier, s.zone
	l.FailedMs, l.PayloadBytes = time.Now().UnixMilli(), int64(len(payload))
	l.Reason, l.Response = l.Reason[:min(len(l.Reason), maxText)], l.Response[:min(len(l.Response), maxText)]
	for i := range inv.Inputs {
		if _, key, _, err := inv.Inputs[i].Split(); err == nil {
			l.Inputs = append(l.Inputs, key)
		}
	}
	if inv.Group != nil {
		l.Groups = inv.Group.All()
		l.After = inv.Group.After
	}
	if err := s.Mark(ctx, inv.Tenant, inv.ID+"/"+inv.Function, l.Groups...); err != nil {
		return false, err
	}
	bare := *inv
	bare.Payload, bare.PayRef, bare.Route = nil, "", ""
	call, err := wire.EncodeStored(&bare)
	if err != nil {
		return false, fmt.Errorf("dead letter %s: %w", inv.ID, err)
	}
	line, _ := json.Marshal(header{l, call}) // has only strings and numbers
	content := append(append(line, '\n'), payload...)
	q := quota{objectstore.DeadLetterPrefix(inv.Tenant), s.cfg.MaxCount, s.cfg.MaxBytes, "max_count, max_bytes"}
	if force {
		q.count, q.bytes = math.MaxInt, math.MaxInt64
	}
	_, err = s.create(ctx, objectstore.DeadLetterKey(inv.Tenant, inv.ID, inv.Function), content, q)
	if errors.Is(err, api.ErrExists) {
		return false, nil
	}
	return err == nil, err
}

// QuotaUsed returns which part of its quota a tenant had used at its last Add: above 1 if it has exceeded it.
func (s *Store) QuotaUsed(tenant string) float64 {
	s.usage.mu.Lock()
	defer s.usage.mu.Unlock()
	used := s.usage.sums[objectstore.DeadLetterPrefix(tenant)]
	if used == nil || s.cfg.MaxCount == 0 {
		return 0
	}
	return max(float64(used.count)/float64(s.cfg.MaxCount), float64(used.bytes)/float64(s.cfg.MaxBytes))
}

// Has reports whether a call is a dead letter, or was one and has been resent recently.
func (s *Store) Has(ctx context.Context, inv *api.Invocation) (bool, error) {
	if has, err := s.Stored(ctx, inv.Tenant, inv.Function, inv.ID); has || err != nil {
		return has, err
	}
	return s.exists(ctx, objectstore.ResentKey(inv.Tenant, inv.ID))
}

// Stored reports whether a letter is there to be resent.
func (s *Store) Stored(ctx context.Context, tenant, function, id string) (bool, error) {
	return s.exists(ctx, objectstore.DeadLetterKey(tenant, id, function))
}

func (s *Store) exists(ctx context.Context, key string) (bool, error) {
	_, err := s.objects.Stat(ctx, key)
	if errors.Is(err, api.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// readConcurrency limits the letters that List reads at once.
const readConcurrency = 8

// Filter selects a tenant's letters. An empty Function or Group means all. A group must be one of the store's zone.
type Filter struct{ Tenant, Function, Group string }

// names returns ID/FUNCTION for the first letters with IDs above after. Those of a group may have been deleted.
func (s *Store) names(ctx context.Context, f Filter, after string, limit int) (names []string, _ error) {
	prefix := objectstore.DeadLetterPrefix(f.Tenant)
	if f.Group != "" {
		prefix = objectstore.MarkPrefix(f.Tenant, s.zone, f.Group)
	}
	if f.Function != "" || f.Group != "" {
		limit = math.MaxInt32 // about as many as the quota allows
	}
	infos, _, err := s.objects.Page(ctx, prefix, prefix+after+"/~", limit) // after any function
	for _, info := range infos {
		name := strings.TrimPrefix(info.Key, prefix)
		if _, function, ok := strings.Cut(name, "/"); ok && cmp.Or(f.Function, function) == function {
			names = append(names, name)
		}
	}
	return names, err
}

// List returns up to limit letters with IDs above after, in order. If there may be more, next is the value of after for
// them.
func (s *Store) List(ctx context.Context, f Filter, after string, limit int) (_ []Letter, next string, _ error) {
	names, err := s.names(ctx, f, after, limit+1)
	if err != nil {
		return nil, "", err
	}
	if len(names) > limit {
		names = names[:limit]
		next, _, _ = strings.Cut(names[limit-1], "/")
	}
	read := make([]*header, len(names))
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(readConcurrency)
	for i, name := range names {
		all.Go(func() (err error) {
			key := objectstore.DeadLetterPrefix(f.Tenant) + name
			if read[i], _, err = s.read(ctx, key, false); errors.Is(err, api.ErrNotFound) { // deleted meanwhile
				return nil
			}
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, "", err
	}
	letters := []Letter{}
	for _, h := range read {
		if h != nil {
			letters = append(letters, h.Letter)
		}
	}
	return letters, next, nil
}

// Count returns the number of letters. For a group, it includes those that were deleted, or are being resent.
func (s *Store) Count(ctx context.Context, f Filter) (int, error) {
	names, err := s.names(ctx, f, "", math.MaxInt32)
	return len(names), err
}

// Get returns a letter and its payload.
func (s *Store) Get(ctx context.Context, tenant, id string) (Letter, []byte, error) {
	h, payload, err := s.get(ctx, tenant, id)
	if err != nil {
		return Letter{}, nil, err
	}
	return h.Letter, payload, nil
}

func (s *Store) get(ctx context.Context, tenant, id string) (*header, []byte, error) {
	key, err := s.find(ctx, tenant, id)
	if err != nil {
		return nil, nil, err
	}
	return s.read(ctx, key, true)
}

// Delete removes a letter and its handoffs, but not its marks. It returns api.ErrNotFound if there is none.
func (s *Store) Delete(ctx context.Context, tenant, id string) error {
	key, err := s.find(ctx, tenant, id)
	if err != nil {
		return err
	}
	resent, err := s.exists(ctx, objectstore.ResentKey(tenant, id)) // then a queued call may need the handoffs
	if err != nil {
		return err
	}
	if h, _, err := s.read(ctx, key, false); err == nil && !resent {
		if inv, err := wire.DecodeStored(h.Call); err == nil {
			if err := s.Release(ctx, inv); err != nil {
				return err
			}
		}
	}
	return s.remove(ctx, key, objectstore.DeadLetterPrefix(tenant))
}

// find returns the key of a letter.
func (s *Store) find(ctx context.Context, tenant, id string) (string, error) {
	infos, err := objectstore.List(ctx, s.objects, objectstore.DeadLetterKey(tenant, id, ""), 1)
	if err != nil {
		return "", err
	}
	if len(infos) == 0 {
		return "", fmt.Errorf("%w: no dead letter %q at this site (rubato dead-letters lists them, and with "+
			"--zone those of another place)", api.ErrNotFound, id)
	}
	return infos[0].Key, nil
}

func (s *Store) read(ctx context.Context, key string, withPayload bool) (h *header, payload []byte, err error) {
	body, _, err := s.objects.Get(ctx, key)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = body.Close() }()
	r, h := bufio.NewReader(body), &header{}
	line, err := r.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, h)
	}
	if err == nil && withPayload {
		payload, err = io.ReadAll(r)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read dead letter %s: %w", key, err)
	}
	return h, payload, nil
}
