package usagestore

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// now returns the time by which usage is dated, and whether the hub has confirmed it.
func (k *Keeper) now() (now time.Time, confirmed bool) {
	if k.Clock == nil {
		return time.Now(), false
	}
	return k.Clock()
}

// redate moves a report of a site's node with a wrong clock to the current month. Its own month would never be billed.
// The source gets another name, since it numbers the batches of each month from 1.
func (k *Keeper) redate(now time.Time, r *meter.Report) {
	current := meter.MonthOf(now)
	plausible := current.Plus(-1) <= r.Month && r.Month <= current.Plus(1)
	byThisWrongClock := r.Month != current && r.Month == meter.MonthOf(time.Now())
	if k.Clock == nil || plausible && !byThisWrongClock {
		return
	}
	r.Source += "@" + string(r.Month)
	r.Month = current
}

// closePrevious opens the previous month's ledger, which an earlier leader may not have finished. tick finishes it.
func (k *Keeper) closePrevious(ctx context.Context, now time.Time) error {
	_, err := k.open(ctx, now, meter.MonthOf(now).Plus(-1), false)
	if errors.Is(err, api.ErrNotFound) {
		return nil
	}
	return err
}

// closeAbsence does the same for all months since this zone's first ledger, for a site that was switched off. A month
// that it has missed gets empty ledgers, so that it can be billed. now must be confirmed: a wrong year would create
// many.
func (k *Keeper) closeAbsence(ctx context.Context, now time.Time) error {
	begun, current := false, meter.MonthOf(now)
	for month := current.Plus(-meter.RetentionMonths); month < current; month = month.Plus(1) {
		l, err := read(ctx, k.Objects, keyAt(month, meter.Place{Zone: k.Zone}, live))
		missing := errors.Is(err, api.ErrNotFound)
		begun = begun || !missing
		switch {
		case !begun, errors.Is(err, errUnreadable), err == nil && l.UntilMs >= month.End().UnixMilli():
			continue
		case err != nil && !missing:
			return err
		}
		_, err = write(ctx, k.Objects.Create, meter.NewLedger(now, rand.Text(), month, "", k.Site))
		if err != nil && !errors.Is(err, api.ErrExists) {
			return err
		}
		if _, err := k.open(ctx, now, month, true); err != nil {
			return err
		}
	}
	return nil
}

// deleteExpired deletes a month only if as many later ones are stored as are kept. The clock alone deletes nothing,
// since a wrong year would erase all bills. ledgers has their keys.
func deleteExpired(ctx context.Context, from objectstore.Store, now time.Time, ledgers map[meter.Month][]string) error {
	var errs []error
	months := slices.Sorted(maps.Keys(ledgers))
	for _, month := range months[:max(len(months)-meter.RetentionMonths-1, 0)] {
		for _, key := range ledgers[month] {
			if month.Expired(now) {
				errs = append(errs, from.Delete(ctx, key))
			}
		}
	}
	return errors.Join(errs...)
}
