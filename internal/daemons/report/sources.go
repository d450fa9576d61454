package report

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// MaxSourceProblems is how many problems a zone's leader lists. It leaves out further ones.
const MaxSourceProblems = 100

// Sources is about the sources of all tenants.
type Sources struct {
	// Defined are the first MaxListed sources of the catalog, in all zones. More counts the rest.
	Defined []Source `json:"defined,omitempty"`
	More    int      `json:"more,omitempty"`
	// Problems are those that the zone's leader reports.
	Problems []SourceProblem `json:"problems,omitempty"`
}

// Source is a source of the catalog.
type Source struct {
	Name   string `json:"name"` // TENANT/NAME
	Zone   string `json:"zone"` // or api.AllZones
	Broker string `json:"broker"`
	// HasBroker: the scheduler's settings have the broker, and allow the tenant to use it.
	HasBroker bool `json:"has_broker,omitempty"`
}

// SourceProblem is a part of an api.SourceStatus.
type SourceProblem struct {
	Name      string          `json:"name"` // TENANT/NAME
	State     api.SourceState `json:"state"`
	Problem   string          `json:"problem"`
	SpoolFull bool            `json:"spool_full,omitempty"`
}

// NewSources lists the catalog's sources. brokers returns those of the scheduler that a tenant may use.
func NewSources(all []api.Resource, brokers func(tenant string) []api.Broker) *Sources {
	s := &Sources{More: max(len(all)-MaxListed, 0)}
	for _, r := range all[:len(all)-s.More] {
		s.Defined = append(s.Defined, Source{
			Name: r.Tenant + "/" + r.Name, Zone: r.Source.Zone, Broker: r.Source.Broker,
			HasBroker: slices.ContainsFunc(brokers(r.Tenant), func(b api.Broker) bool { return b.Name == r.Source.Broker }),
		})
	}
	return s
}

// AddProblems adds the statuses that have a problem. Operators do not see the errors of tenants' functions, so it
// leaves out the last error, and replaces the problem of a backoff, which quotes one.
func (s *Sources) AddProblems(statuses []api.SourceStatus) {
	for _, t := range statuses {
		if t.State == api.SourceBackoff {
			t.Problem = "its calls fail, or the zone rejects them"
		}
		if t.Problem != "" {
			s.Problems = append(s.Problems, SourceProblem{t.Tenant + "/" + t.Name, t.State, t.Problem, t.SpoolFull})
		}
	}
}
