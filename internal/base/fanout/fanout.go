// Package fanout asks many zones at once. A zone that fails does not fail the request: the result has what the others
// have replied, and names what is missing. Gateways and package admin call it. It has no state.
package fanout

import (
	"context"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// Concurrency limits the queries that one request has in flight. Further ones wait. The largest cluster needs
// four round trips.
const Concurrency = 256

// Coordinator is listed as missing if the other zones are not known.
const Coordinator = "coordinator"

// Zones are the zones to ask.
type Zones struct {
	Names []string
	// Err says why the coordinators have not listed the other zones. It is nil if Names is complete.
	Err error
}

// Only returns exactly these zones.
func Only(names ...string) Zones { return Zones{Names: names} }

// All returns the zone own and those that others lists within the timeout, sorted.
func All(ctx context.Context, own string, timeout time.Duration, others func(context.Context) ([]string, error)) Zones {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	names, err := others(ctx)
	names = append(names, own)
	slices.Sort(names)
	return Zones{names, err}
}

// Among keeps the zones that a list of names and patterns allows. An empty list allows all.
func (z Zones) Among(allowed []string) Zones {
	z.Names = slices.DeleteFunc(slices.Clone(z.Names), func(name string) bool {
		return len(allowed) > 0 && !slices.ContainsFunc(allowed, func(pattern string) bool {
			matches, _ := path.Match(pattern, name) // as api.MatchZone, which this layer cannot import
			return matches
		})
	})
	return z
}

// Reply is one zone's value or error.
type Reply[T any] struct {
	Zone  string
	Value T
	Err   error
}

// Result is what Ask has found. Its lists are in the order of the zones.
type Result[T any] struct {
	// Replies has an element for each zone, and Values one for each zone without an error.
	Replies []Reply[T]
	Values  []T
	// Missing has the zones with an error, after Coordinator if not all zones were known. It is never nil.
	Missing []string
}

// Err returns the first zone's error if all zones have failed.
func (r *Result[T]) Err() error {
	if len(r.Values) > 0 || len(r.Replies) == 0 {
		return nil
	}
	return r.Replies[0].Err
}

// Ask runs a query for each zone. The timeout is for all of them together.
func Ask[T any](
	ctx context.Context, zones Zones, timeout time.Duration, query func(ctx context.Context, zone string) (T, error),
) *Result[T] {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := &Result[T]{Replies: make([]Reply[T], len(zones.Names)), Missing: []string{}}
	var all errgroup.Group
	all.SetLimit(Concurrency)
	for i, zone := range zones.Names {
		all.Go(func() error {
			value, err := query(ctx, zone)
			r.Replies[i] = Reply[T]{zone, value, err}
			return nil
		})
	}
	_ = all.Wait() // the replies have the errors
	if zones.Err != nil {
		r.Missing = append(r.Missing, Coordinator)
	}
	for _, reply := range r.Replies {
		if reply.Err != nil {
			r.Missing = append(r.Missing, reply.Zone)
		} else {
			r.Values = append(r.Values, reply.Value)
		}
	}
	return r
}
