package usagestore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

const (
	// tickInterval is how often a keeper checks whether a ledger is due.
	tickInterval = time.Second
	// storeTimeout limits one round of reads and writes of ledgers.
	storeTimeout = 30 * time.Second
	// closeAfter is how long the ledger of another month stays in memory after its last report.
	closeAfter = 5 * time.Minute
)

// Deps are what a Keeper uses of its scheduler.
type Deps struct {
	Zone, Site string // Site is api.HubName at the hub
	// Objects is the store of this site, and ObjectsAt opens that of the hub.
	Objects   objectstore.Store
	ObjectsAt objectstore.Opener
	// WarmMB returns the memory that api.Function.MinWarm holds now, by "tenant/name". It may be nil.
	WarmMB func(context.Context) (map[string]int, error)
	// Clock is hubclock.Clock.Now at an edge site, and otherwise nil.
	Clock func() (now time.Time, confirmed bool)
	Log   *slog.Logger
}

// Keeper writes the ledgers of a zone and its site during one term of a leader. It needs no last write: nodes give the
// next leader what this one has not stored.
type Keeper struct {
	Deps
	term     context.Context
	epoch    api.Epoch
	warnings rate.Sometimes
	opened   sync.Map // has each meter.Month whose ledger this keeper has written
	// busy has an element while books is in use. Reports wait for a write, but no call waits for a report.
	busy   chan struct{}
	books  map[meter.Month]*book
	warmAt time.Time // until when warm sandboxes are counted
}

type book struct {
	*meter.Book
	key           string
	digest        string // of the last write
	used, checked time.Time
}

// NewKeeper returns the keeper of a term, which is over when its context is done.
func NewKeeper(term context.Context, epoch api.Epoch, deps Deps) *Keeper {
	return &Keeper{
		Deps: deps, term: term, epoch: epoch, warnings: rate.Sometimes{Interval: time.Minute},
		busy: make(chan struct{}, 1), books: map[meter.Month]*book{}, warmAt: time.Now(),
	}
}

// Run returns when the term is over.
func (k *Keeper) Run() {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(k.sampleSite)
	if k.Site != api.HubName {
		others.Go(k.copyToHub)
	}
	var previousClosed, absenceClosed bool
	for range tasks.Poll(k.term, tickInterval) {
		k.warn("cannot store usage; nodes keep it meanwhile", k.locked(k.term, func(ctx context.Context) error {
			now, confirmed := k.now()
			err := k.tick(ctx, now)
			if err == nil && !previousClosed {
				err = k.closePrevious(ctx, now)
				previousClosed = err == nil
			}
			if err == nil && confirmed && !absenceClosed {
				err = k.closeAbsence(ctx, now)
				absenceClosed = err == nil
			}
			return err
		}))
	}
}

func (k *Keeper) warn(message string, err error) {
	if err != nil && k.term.Err() == nil {
		k.warnings.Do(func() { k.Log.Warn(message, "err", err) })
	}
}

// locked calls f with the books, unless wait is done first. f is not canceled with wait: a large ledger may take longer
// than a node waits.
func (k *Keeper) locked(wait context.Context, f func(context.Context) error) error {
	if !tasks.Send(wait, k.busy, struct{}{}) {
		return fmt.Errorf("%w: usage is being stored", api.ErrUnavailable)
	}
	defer func() { <-k.busy }()
	if k.term.Err() != nil {
		return errReplaced
	}
	ctx, cancel := context.WithTimeout(k.term, storeTimeout)
	defer cancel()
	return f(ctx)
}

var errReplaced = fmt.Errorf("%w: the zone has another leader", api.ErrUnavailable)

// Receive takes a node's report.
func (k *Keeper) Receive(ctx context.Context, r meter.Report) (receipt meter.Receipt, err error) {
	now, _ := k.now()
	switch _, err := meter.ParseMonth(string(r.Month)); {
	case err != nil:
		return receipt, err
	case r.Epoch != k.epoch:
		return receipt, errReplaced
	case len(r.Source) > 2*api.MaxNameLen:
		return receipt, fmt.Errorf("%w: source %.40q is too long", api.ErrInvalid, r.Source)
	}
	k.redate(now, &r)
	if r.Month > meter.MonthOf(now) || r.Month.Expired(now) {
		return receipt, fmt.Errorf("%w: usage of %s: the clocks of node and leader differ", api.ErrInvalid, r.Month)
	}
	err = k.locked(ctx, func(ctx context.Context) error {
		b, err := k.open(ctx, now, r.Month, true)
		if err != nil {
			return err
		}
		if err := b.Receive(now, &r); err != nil {
			return err
		}
		if receipt = b.Receipt(r.Source); r.Flush && receipt.Stored < receipt.Received {
			k.warn("cannot store the usage of a node that stops", k.save(ctx, now, b))
			receipt = b.Receipt(r.Source)
		}
		return nil
	})
	return receipt, err
}

func (k *Keeper) tick(ctx context.Context, now time.Time) error {
	current, err := k.open(ctx, now, meter.MonthOf(now), true)
	if err == nil {
		err = k.countWarm(ctx, time.Now(), current)
	}
	for month, b := range k.books {
		switch {
		case b.Due(now):
			err = errors.Join(err, k.save(ctx, now, b))
		case !b.Dirty() && now.Sub(b.used) >= closeAfter:
			delete(k.books, month)
		case now.Sub(b.checked) >= meter.SaveInterval:
			overwritten, checkErr := k.overwritten(ctx, now, b)
			if err = errors.Join(err, checkErr); overwritten {
				err = errors.Join(err, k.save(ctx, now, b))
			}
		}
	}
	return err
}

// countWarm adds the time since its last call, but not that of a pause: another leader may have counted it.
func (k *Keeper) countWarm(ctx context.Context, now time.Time, b *book) error {
	if k.WarmMB == nil {
		return nil
	}
	held, err := k.WarmMB(ctx)
	for id, memoryMB := range held { // sums of integers do not depend on the order
		tenant, function, _ := strings.Cut(id, "/")
		b.AddWarm(meter.Name{Tenant: tenant, Function: function}, memoryMB, min(now.Sub(k.warmAt), 3*tickInterval))
	}
	k.warmAt = now
	return err
}

// open returns the book of a month. It writes the ledger at once, so that an earlier leader sees that it was replaced.
func (k *Keeper) open(ctx context.Context, now time.Time, month meter.Month, create bool) (*book, error) {
	if b := k.books[month]; b != nil {
		b.used = now
		return b, nil
	}
	b, put := &book{key: keyAt(month, meter.Place{Zone: k.Zone}, live), used: now, checked: now}, k.Objects.Put
	l, err := read(ctx, k.Objects, b.key)
	if create && errors.Is(err, api.ErrNotFound) { // of two leaders, only one may choose the ID
		l, put = meter.NewLedger(now, rand.Text(), month, k.Zone, k.Site), k.Objects.Create
	} else if err != nil {
		return nil, err
	}
	l.Epoch, b.Book = k.epoch, meter.Open(now, l)
	if err := b.Save(now, func(l *meter.Ledger) (err error) {
		b.digest, err = write(ctx, put, l)
		return err
	}); err != nil {
		return nil, err
	}
	k.books[month] = b
	k.opened.Store(month, true)
	return b, nil
}

func (k *Keeper) save(ctx context.Context, now time.Time, b *book) error {
	return b.Save(now, func(l *meter.Ledger) (err error) {
		if _, err = k.overwritten(ctx, now, b); err == nil {
			b.digest, err = write(ctx, k.Objects.Put, l)
		}
		return err
	})
}

// overwritten reports whether the store lacks this keeper's last write, because it was lost, or an earlier leader was
// still writing. It fails if a later leader has written.
func (k *Keeper) overwritten(ctx context.Context, now time.Time, b *book) (bool, error) {
	b.checked = now
	info, err := k.Objects.Stat(ctx, b.key)
	if err == nil && info.Digest == b.digest {
		return false, nil
	}
	if err == nil {
		var l *meter.Ledger
		if l, err = read(ctx, k.Objects, b.key); err == nil && l.Epoch.Compare(k.epoch) > 0 {
			return false, errReplaced
		}
	}
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, errUnreadable) {
		return true, nil
	}
	return err == nil, err
}
