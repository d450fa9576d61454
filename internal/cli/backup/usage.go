package backup

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
)

// kindUsage is the kind of an entry with a ledger of usage. It is no part of a restore's plan: a ledger conflicts with
// nothing, and counts once however often it is restored.
const kindUsage = "usage"

// saveUsage adds the newest version of each ledger, of all sites.
func (all sites) saveUsage(ctx context.Context, to *archive) error {
	var stores []objectstore.Store
	for _, s := range all {
		stores = append(stores, s.objects)
	}
	return usagestore.All(ctx, stores, func(l *meter.Ledger) error {
		content, err := usagestore.Encode(l)
		if err != nil {
			return err
		}
		to.n++
		return to.add(entry{Kind: kindUsage, Key: usagestore.RestoredKey(l), Name: "usage/" + strconv.Itoa(to.n)}, content)
	})
}

// restoreUsage writes the ledgers to the hub, where reports are made.
func (all sites) restoreUsage(ctx context.Context, f io.ReadSeeker, ix *index) error {
	return ix.each(f, func(e *entry, r io.Reader) error {
		if e.Kind != kindUsage {
			return nil
		}
		if _, err := all.hub().objects.Put(ctx, e.Key, r); err != nil {
			return fmt.Errorf("usage: %w", err)
		}
		return nil
	})
}
