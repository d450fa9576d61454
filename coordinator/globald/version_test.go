package globald

import (
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// pull returns the request of a scheduler of this release.
func pull(zone string, since uint64) *wire.CatalogPull {
	return &wire.CatalogPull{Since: since, Zone: zone, Reads: catalog.LogVersion}
}
