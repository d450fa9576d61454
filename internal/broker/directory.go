package broker

import (
	"github.com/rubato-faas/rubato/api"
)

// Directory has the brokers of a zone. It is safe for concurrent use.
type Directory interface {
	// List returns the brokers that a tenant may use, by name. Their Zone is empty.
	List(tenant string) []api.Broker
	// Resolve checks that a tenant may use a source's broker and topics, and returns how to reach it. secret is the value
	// of the source's secret, or nil. It reads files again, so that certificates and passwords can be replaced. The
	// error is api.ErrNotFound if the tenant has no such broker here.
	Resolve(tenant string, s *api.EventSource, secret []byte) (Kind, Driver, Endpoint, error)
	// Spoolers returns the drivers that have a spool.
	Spoolers() []Spooler
}
