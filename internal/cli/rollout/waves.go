// Package rollout moves new versions through waves of zones: it turns --waves into plans, judges each zone by its
// counts, and takes the steps. The coordinators hold all state, so any command can continue a rollout. Package deploy
// starts rollouts. Nothing here is safe for concurrent use.
package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const everywhere = "100%"

// Waves are waves as users write them, such as "shop1+shop2" or "10%". The last one is "100%".
type Waves []string

// ParseWaves reads a list with commas, and adds the last wave if it is missing.
func ParseWaves(text string) (Waves, error) {
	var waves Waves
	reached := 0.0
	for wave := range strings.SplitSeq(text, ",") {
		wave = strings.TrimSpace(wave)
		percent, isShare := shareOf(wave)
		grows := percent > reached && percent <= 100
		if reached == 100 || (isShare && !grows) {
			return nil, fmt.Errorf("wave %.80q: want shares that grow, and nothing after 100%%", wave)
		}
		if !isShare && slices.ContainsFunc(namesOf(wave), func(s string) bool { return api.CheckZonePattern(s) != nil }) {
			return nil, fmt.Errorf("wave %.80q: want a share such as 10%%, or sites, regions and patterns joined by +", wave)
		}
		reached = max(reached, percent)
		if reached < 100 {
			waves = append(waves, wave)
		}
	}
	if len(waves) >= api.MaxWaves {
		return nil, fmt.Errorf("want at most %d waves", api.MaxWaves)
	}
	return append(waves, everywhere), nil
}

// ParseDuration reads a bake time or a margin.
func ParseDuration(text string) (*time.Duration, error) {
	bake, err := time.ParseDuration(text)
	if err != nil || bake < 0 || bake.Milliseconds() > api.MaxBakeMs {
		return nil, errors.New("want a duration such as 10m, up to 168h")
	}
	return &bake, nil
}

func shareOf(wave string) (percent float64, ok bool) {
	number, ok := strings.CutSuffix(wave, "%")
	if ok {
		percent, _ = strconv.ParseFloat(strings.TrimSpace(number), 64) // ParseWaves rejects 0
	}
	return percent, ok
}

func namesOf(wave string) []string {
	names := strings.Split(wave, "+")
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
	}
	return names
}

// Check rejects a name that matches none of the zones, since a typing error would skip a wave.
func (ws Waves) Check(zones []api.ZoneVersion) error {
	for _, wave := range ws {
		if _, isShare := shareOf(wave); isShare {
			continue
		}
		for _, name := range namesOf(wave) {
			if slices.ContainsFunc(zones, func(z api.ZoneVersion) bool { return api.MatchZone(name, z.Place) }) {
				continue
			}
			if i := slices.IndexFunc(zones, func(z api.ZoneVersion) bool { return api.MatchZone(name, z.Zone) }); i >= 0 {
				return fmt.Errorf("wave %s: the zones of a site or region get a version together, so name %s instead of "+
					"its zone %s", wave, zones[i].Place, zones[i].Zone)
			}
			return fmt.Errorf("wave %s: %s matches no site or region where the function may run (see rubato versions "+
				"NAME --zones)", wave, name)
		}
	}
	if len(ws) > 1 && !slices.ContainsFunc(ws.Resolve(zones), func(w api.Wave) bool { return len(w.Zones) > 0 }) {
		return fmt.Errorf("wave %s: a share counts edge sites, and the function runs at none: name regions instead", ws[0])
	}
	return nil
}

// Resolve assigns a function's zones to the waves. A share includes the edge sites of earlier waves.
func (ws Waves) Resolve(zones []api.ZoneVersion) []api.Wave {
	left := map[string][]string{} // zones by place
	for _, z := range zones {
		left[z.Place] = append(left[z.Place], z.Zone)
	}
	sites := edgeSites(zones)
	var waves []api.Wave
	for _, name := range ws[:len(ws)-1] {
		var places []string
		if percent, isShare := shareOf(name); isShare {
			places = slices.DeleteFunc(slices.Clone(sites), func(site string) bool { return left[site] == nil })
			spared := len(sites) - int(math.Ceil(percent*float64(len(sites))/100))
			places = places[:max(len(places)-spared, 0)]
		} else {
			places = slices.Sorted(maps.Keys(left))
			places = slices.DeleteFunc(places, func(place string) bool { return !api.ZoneAllowed(namesOf(name), place) })
		}
		wave := api.Wave{Name: name}
		for _, place := range places {
			wave.Zones = append(wave.Zones, left[place]...)
			delete(left, place)
		}
		waves = append(waves, wave)
	}
	return append(waves, api.Wave{Name: everywhere})
}

// edgeSites returns them in the order in which shares take them. Online sites come first, since only they give
// verdicts. A hash then keeps a wave from being one town's shops.
func edgeSites(zones []api.ZoneVersion) []string {
	rank := map[string]string{}
	for _, z := range zones {
		if z.Edge {
			rank[z.Place] = strconv.FormatBool(!z.Online) + api.SHA256([]byte(z.Place))
		}
	}
	return slices.SortedFunc(maps.Keys(rank), func(a, b string) int { return cmp.Compare(rank[a], rank[b]) })
}
