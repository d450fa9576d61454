// Package usagestore keeps the ledgers of package meter among a site's objects. A zone's leader writes them with a
// Keeper, gateways read them with a Reader, and backups use All. It decides nothing about what counts.
// Keeper and Reader are safe for concurrent use.
//
// A ledger is gzipped JSON with the key usage/MONTH/zone/NAME/COPY or usage/MONTH/site/NAME/COPY. COPY is "live" for
// the one that is written to, the ledger's ID for the hub's copy of an edge site's, and ID.VERSION for a restored one.
// So nothing overwrites counts that no other object has.
package usagestore

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	prefix = "usage/"
	live   = "live"
	// maxLedgerBytes limits a ledger's JSON. A row takes about 100 bytes. A larger ledger is unreadable.
	maxLedgerBytes = 1 << 30
	// maxCopyBytes is the same for a joined site.
	maxCopyBytes = 16 << 20
	// maxObjects limits a listing of ledgers.
	maxObjects = 1 << 20
	// readAttempts limits the attempts to read a ledger that is being replaced.
	readAttempts = 3
)

// errUnreadable: an object is no ledger, so a retry would not help.
var errUnreadable = errors.New("not a usage ledger")

func monthPrefix(m meter.Month) string { return prefix + string(m) + "/" }

func keyAt(m meter.Month, p meter.Place, name string) string {
	if p.Zone != "" {
		return monthPrefix(m) + "zone/" + p.Zone + "/" + name
	}
	return monthPrefix(m) + "site/" + p.Site + "/" + name
}

func keyOf(l *meter.Ledger, name string) string {
	return keyAt(l.Month, meter.Place{Zone: l.Zone, Site: l.Site}, name)
}

// parseKey is the opposite of keyAt. The place of a zone has no site.
func parseKey(key string) (m meter.Month, p meter.Place, ok bool) {
	parts := strings.Split(key, "/")
	if len(parts) != 5 || parts[0]+"/" != prefix {
		return "", p, false
	}
	if p.Site = parts[3]; parts[2] == "zone" {
		p = meter.Place{Zone: parts[3]}
	}
	m, err := meter.ParseMonth(parts[1])
	return m, p, err == nil
}

// Encode returns the content of a ledger's object.
func Encode(l *meter.Ledger) ([]byte, error) {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	if err == nil {
		err = errors.Join(json.NewEncoder(w).Encode(l), w.Close())
	}
	return b.Bytes(), err
}

// decode reads what Encode writes.
func decode(content []byte) (*meter.Ledger, error) { return decodeUpTo(content, maxLedgerBytes) }

// DecodeCopy reads a ledger that a joined site wants to store at the hub under a key.
func DecodeCopy(key string, content []byte) (*meter.Ledger, error) {
	l, err := decodeUpTo(content, maxCopyBytes)
	if _, _, valid := parseKey(key); err == nil && (!valid || key != keyOf(l, l.ID)) {
		return nil, fmt.Errorf("%w: it belongs to another key", errUnreadable)
	}
	return l, err
}

func decodeUpTo(content []byte, limit int64) (*meter.Ledger, error) {
	l := &meter.Ledger{}
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(r, limit)).Decode(l)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return l, nil
}

func read(ctx context.Context, s objectstore.Store, key string) (*meter.Ledger, error) {
	content, err := readBytes(ctx, s, key)
	if err != nil {
		return nil, err
	}
	l, err := decode(content)
	if err == nil && !strings.HasPrefix(key, keyOf(l, "")) {
		err = fmt.Errorf("%w: it belongs to another key", errUnreadable)
	}
	if err != nil {
		return nil, fmt.Errorf("object %s: %w", key, err)
	}
	return l, nil
}

func readBytes(ctx context.Context, s objectstore.Store, key string) (content []byte, err error) {
	for range readAttempts {
		var body io.ReadCloser
		if body, _, err = s.Get(ctx, key); err != nil {
			return nil, err
		}
		content, err = io.ReadAll(io.LimitReader(body, maxLedgerBytes))
		if err = errors.Join(err, body.Close()); err == nil {
			return content, nil
		}
	}
	// Not its own kind of error: chunks that were not found must not look like a missing ledger.
	return nil, fmt.Errorf("%w: read %s: %s", api.ErrUnavailable, key, err.Error())
}

// putFunc is Put or Create of a store.
type putFunc = func(context.Context, string, io.Reader) (objectstore.Info, error)

// write stores a live ledger, and returns the object's digest.
func write(ctx context.Context, put putFunc, l *meter.Ledger) (string, error) {
	content, err := Encode(l)
	if err != nil {
		return "", err
	}
	info, err := put(ctx, keyOf(l, live), bytes.NewReader(content))
	return info.Digest, err
}

// All visits the newest version of each ledger in the stores.
func All(ctx context.Context, stores []objectstore.Store, visit func(*meter.Ledger) error) error {
	type object struct {
		in  objectstore.Store
		key string
	}
	byMonth := map[meter.Month][]object{}
	for _, s := range stores {
		if err := s.Each(ctx, prefix, func(i objectstore.Info) {
			if m, _, ok := parseKey(i.Key); ok {
				byMonth[m] = append(byMonth[m], object{s, i.Key})
			}
		}); err != nil {
			return err
		}
	}
	for _, m := range slices.Sorted(maps.Keys(byMonth)) {
		var copies []*meter.Ledger
		for _, o := range byMonth[m] {
			if l, err := read(ctx, o.in, o.key); err == nil {
				copies = append(copies, l)
			} else if !errors.Is(err, api.ErrNotFound) && !errors.Is(err, errUnreadable) { // reports name these
				return err
			}
		}
		for _, l := range meter.Newest(copies) {
			if err := visit(l); err != nil {
				return err
			}
		}
	}
	return nil
}

// RestoredKey returns the key of a ledger from a backup, at the hub. It counts only if the hub has no newer version.
func RestoredKey(l *meter.Ledger) string { return keyOf(l, fmt.Sprintf("%s.%d", l.ID, l.Version)) }
