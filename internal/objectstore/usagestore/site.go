package usagestore

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stall"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// sampleCheckInterval is how often a leader checks whether its site has the current sample. The leaders of a site
	// check at different times, so mostly only one of them lists the objects.
	sampleCheckInterval = time.Minute
	// An edge site copies its ledgers to the hub once in copyInterval, after a burst of copyBurst rounds.
	copyInterval = time.Minute
	copyBurst    = 5
	// recheckInterval is how often it compares all its ledgers with the hub's, which a restore may have set back.
	recheckInterval = 24 * time.Hour
)

func (k *Keeper) sampleSite() {
	var sampled time.Time
	for range tasks.Poll(k.term, sampleCheckInterval) {
		now, _ := k.now()
		if interval := now.Truncate(meter.SampleInterval); !interval.Equal(sampled) {
			ctx, cancel := context.WithTimeout(k.term, meter.SampleInterval)
			err := k.sample(ctx, now)
			if cancel(); err == nil {
				sampled = interval
			}
			k.warn("cannot measure the stored bytes of tenants", err)
		}
	}
}

// sample measures the stored bytes of each tenant, and deletes expired ledgers. If two leaders do so at once, both add
// a sample to the same ledger, and one result replaces the other.
func (k *Keeper) sample(ctx context.Context, now time.Time) error {
	month := meter.MonthOf(now)
	key := keyAt(month, meter.Place{Site: k.Site}, live)
	if l, err := read(ctx, k.Objects, key); err == nil && l.Sampled(now) {
		return nil
	}
	stored, ledgers := map[string]int64{}, map[meter.Month][]string{month: nil}
	if err := k.Objects.Each(ctx, "", func(i objectstore.Info) {
		// An edge site's artifacts are copies of the hub's.
		if t := objectstore.TenantOf(i.Key); t != "" && (k.Site == api.HubName || !objectstore.IsArtifact(i.Key)) {
			stored[t] += i.Bytes
		} else if m, _, ok := parseKey(i.Key); ok {
			ledgers[m] = append(ledgers[m], i.Key)
		}
	}); err != nil {
		return err
	}
	put := k.Objects.Put
	l, err := read(ctx, k.Objects, key) // again, since the listing can take long
	if errors.Is(err, api.ErrNotFound) {
		l, put = meter.NewLedger(now, rand.Text(), month, "", k.Site), k.Objects.Create
	} else if err != nil {
		return err
	}
	l.Sample(now, stored)
	if _, err = write(ctx, put, l); errors.Is(err, api.ErrExists) {
		return nil
	}
	return errors.Join(err, deleteExpired(ctx, k.Objects, now, ledgers))
}

// copyToHub keeps the hub's copies of the ledgers of this zone and site up to date. Without a link they only wait.
func (k *Keeper) copyToHub() {
	copied := map[string]string{} // digests by key
	rounds := rate.NewLimiter(rate.Every(copyInterval), copyBurst)
	var caughtUpIn meter.Month // a site's clock can jump to another month
	checkedAt := time.Now()
	tasks.Every(k.term, meter.SaveInterval, func() {
		if rounds.Tokens() < 1 {
			return
		}
		if time.Since(checkedAt) >= recheckInterval {
			checkedAt = time.Now()
			clear(copied)
			caughtUpIn = ""
		}
		ctx, cancel := stall.WithTimeout(k.term, storeTimeout)
		defer cancel()
		now, _ := k.now()
		n, err := k.copyChanged(ctx, copied, caughtUpIn == meter.MonthOf(now))
		if err == nil {
			caughtUpIn = meter.MonthOf(now)
		}
		if n > 0 {
			rounds.Allow()
		}
		if err != nil {
			k.Log.Debug("usage is not copied to the hub yet", "err", err)
		}
	})
}

// copyChanged returns the number of ledgers that it has copied. It looks up the ledgers by name, since a listing would
// read those of all zones. Once the hub has caught up, only the months that this keeper has opened can change.
func (k *Keeper) copyChanged(ctx context.Context, copied map[string]string, caughtUp bool) (n int, _ error) {
	now, _ := k.now()
	for month := meter.MonthOf(now); !month.Expired(now); month = month.Plus(-1) { // the hub rejects other months
		if _, opened := k.opened.Load(month); caughtUp && !opened {
			continue
		}
		for _, place := range []meter.Place{{Site: k.Site}, {Zone: k.Zone}} {
			i, err := k.Objects.Stat(ctx, keyAt(month, place, live))
			if errors.Is(err, api.ErrNotFound) || err == nil && copied[i.Key] == i.Digest {
				continue
			}
			if err == nil {
				err = k.copy(ctx, i)
			}
			if err != nil && !errors.Is(err, errUnreadable) {
				return n, err
			}
			copied[i.Key] = i.Digest
			n++
		}
	}
	return n, nil
}

func (k *Keeper) copy(ctx context.Context, i objectstore.Info) error {
	hub, err := k.ObjectsAt(ctx, api.HubName)
	if err != nil {
		return err
	}
	content, err := readBytes(ctx, k.Objects, i.Key)
	if err != nil {
		return err
	}
	l, err := decode(content)
	if err != nil {
		return err
	}
	there, err := hub.Stat(ctx, keyOf(l, l.ID))
	if errors.Is(err, api.ErrNotFound) || err == nil && there.Digest != i.Digest {
		_, err = hub.Put(ctx, keyOf(l, l.ID), bytes.NewReader(content))
	}
	return err
}
