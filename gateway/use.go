package gateway

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// useWithin is the wait for what zones have measured. Those that do not answer in time are named in the answer.
const useWithin = time.Second

// use serves GET /v1/functions/{name}/use: what calls of the function's newest version were measured to use, in all zones
// together.
func (g *Gateway) use(w http.ResponseWriter, r *http.Request, c caller) error {
	f, err := g.function(c, r.PathValue("name"))
	if err != nil {
		return err
	}
	found, silent, err := queryAll[api.FunctionUse](r.Context(), g, "use", f.ID())
	if err != nil {
		return err
	}
	sum := api.FunctionUse{Silent: silent}
	for i := range found {
		sum.Add(&found[i])
	}
	sum.AdvisedMB = sum.Advice(f.MemoryMB)
	return g.writeJSON(w, http.StatusOK, &sum)
}

// queryAll asks the leaders of all zones, and returns their replies. silent are the zones that do not reply in time, or
// whose release does not know the query.
func queryAll[T any](ctx context.Context, g *Gateway, kind, arg string) (replies []T, silent []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, useWithin)
	defer cancel()
	zones, err := g.otherZones(ctx)
	if err != nil {
		return nil, nil, err
	}
	zones = append(zones, g.deps.Zone.Zone())
	found := make([]*T, len(zones))
	var all sync.WaitGroup
	for i, zone := range zones {
		all.Go(func() {
			reply := new(T)
			if raw, err := g.deps.Zone.QueryZone(ctx, zone, kind, arg); err == nil && json.Unmarshal(raw, reply) == nil {
				found[i] = reply
			}
		})
	}
	all.Wait()
	for i, reply := range found {
		if reply == nil {
			silent = append(silent, zones[i])
		} else {
			replies = append(replies, *reply)
		}
	}
	return replies, silent, nil
}

// otherZones returns the names of all zones that the coordinator lists, without this one.
func (g *Gateway) otherZones(ctx context.Context) (names []string, err error) {
	raw, err := g.deps.Zone.Zones(ctx)
	if err != nil {
		return nil, err
	}
	var status struct{ Zones []struct{ Name string } }
	if err := json.Unmarshal(raw, &status); err != nil {
		return nil, err
	}
	for _, z := range status.Zones {
		if z.Name != g.deps.Zone.Zone() {
			names = append(names, z.Name)
		}
	}
	return names, nil
}
