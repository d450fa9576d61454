package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/places"
)

// zoneState returns the state of a zone.
func zoneState(z *coordinator.ZoneStatus) string {
	if z.Digest.Drained && !z.Stale {
		return "drained"
	}
	switch {
	case z.State == coordinator.ZoneUnlinked:
		return z.State
	case !z.HasDigest:
		return coordinator.ZoneUnheard
	case z.Stale:
		return "seen " + console.Age(z.Age) + " ago"
	}
	return coordinator.ZoneLive
}

// maxWideZones is the number of zones up to which a zone's row names other zones.
const maxWideZones = 8

func newZones(g *globals) *cobra.Command {
	var wide bool
	cmd := &cobra.Command{
		Use: "zones", Short: "List zones, their leaders and the share of calls that each may forward",
		Args:    cobra.NoArgs,
		Example: "  rubato zones -o json",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			var s globald.Status
			if err := c.Look(ctx, "zones", &s); err != nil {
				return err
			}
			heading := "ZONE\tTIER\tREGION\tSTATE\tEPOCH\tBUSY\tQUEUED\tDELAYED\tPOLICY"
			narrow := !wide && len(s.Zones) > maxWideZones && console.IsTerminal(cmd.OutOrStdout())
			if !narrow {
				heading += "\tMAY SEND TO"
			}
			fixed := strings.Count(heading, "\t") + 1
			columns := slices.DeleteFunc(optionalColumns(wide), func(c zoneColumn) bool {
				used := slices.ContainsFunc(s.Zones, func(z coordinator.ZoneStatus) bool { return c.cell(&z.Digest) != "" })
				namesZones := c.heading == "LINK SPEED" || c.heading == "FASTER ZONES"
				return !used || (narrow && namesZones)
			})
			hasSites := slices.ContainsFunc(s.Zones, func(z coordinator.ZoneStatus) bool { return z.Digest.Site != "" })
			for _, c := range columns {
				heading += "\t" + c.heading
			}
			if hasSites {
				heading += "\tTENANTS\tRELEASE\tLAST CONTACT"
			}
			return show(cmd, g.output, s, heading, func(row func(...any)) {
				all := slices.Concat(s.Zones, s.Unlinked)
				for i := range all {
					z := &all[i]
					cells := zoneCells(z, s.Shares)[:fixed]
					for _, c := range columns {
						cell := c.cell(&z.Digest)
						if cell == "" || z.Stale {
							cell = "-"
						}
						cells = append(cells, cell)
					}
					if hasSites {
						cells = append(cells, siteCells(z, s.SiteTenants)...)
					}
					row(cells...)
				}
			})
		}),
	}
	cmd.Flags().BoolVar(&wide, "wide", false, fmt.Sprintf("show each share and link, even above %d zones", maxWideZones))
	return cmd
}

// zoneCells returns a zone's row, without the columns of optionalColumns.
func zoneCells(z *coordinator.ZoneStatus, shares []api.Share) []any {
	d := &z.Digest
	if !z.HasDigest { // its digest is empty and lacks the name
		return []any{z.Name, "-", "-", zoneState(z), "-", "-", "-", "-", "-", "-"}
	}
	if z.Stale { // its digest is old
		return []any{z.Name, d.Tier, d.Region, zoneState(z), d.Epoch, "-", "-", "-", "-", "-"}
	}
	return []any{
		z.Name, d.Tier, d.Region, zoneState(z), d.Epoch, fmt.Sprintf("%d/%d", d.Busy, d.Slots), d.Queued, d.Delayed,
		policyOf(d), sendsTo(z.Name, shares),
	}
}

// siteCells returns the tenants, the release and the last contact of a zone.
func siteCells(z *coordinator.ZoneStatus, tenantsBySite map[string][]string) []any {
	if !z.HasDigest {
		return []any{"-", "-", "-"}
	}
	tenants := "all"
	if places.Of(&z.Digest).Confined() {
		tenants = cmp.Or(strings.Join(tenantsBySite[z.Digest.Site], ","), "none")
	}
	return []any{tenants, cmp.Or(z.Digest.Release, "-"), console.Age(z.Age) + " ago"}
}

// sendsTo returns where a zone may send calls, like "core 12.5 %, 3 sites for their inputs".
func sendsTo(zone string, shares []api.Share) string {
	const maxNamed = 2 * coordinator.MaxTargets
	var to, inputs []string
	siblings, unnamed := 0, 0
	for _, s := range shares {
		switch {
		case s.From != zone:
		case s.Class == api.InputsClass:
			inputs = append(inputs, s.To)
		case s.Class == api.SiblingsClass:
			siblings++
		case len(to) >= maxNamed && s.Permille == 1: // a fleet of pinned sites
			unnamed++
		default:
			to = append(to, fmt.Sprintf("%s %.1f %%", s.To, float64(s.Permille)/10))
		}
	}
	if unnamed > 0 {
		to = append(to, fmt.Sprintf("%d more", unnamed))
	}
	if siblings > 0 {
		to = append(to, fmt.Sprintf("home zones: %d", siblings))
	}
	switch len(inputs) {
	case 0:
	case 1:
		to = append(to, inputs[0]+" for its inputs")
	default:
		to = append(to, fmt.Sprintf("%d sites for their inputs", len(inputs)))
	}
	return strings.Join(to, ", ")
}

// zoneColumn is a column that is shown only if some zone has a value for it.
type zoneColumn struct {
	heading string
	cell    func(*api.Digest) string
}

// maxSiblingLinks limits the links in the row of a zone with siblings, since it has one to each of them.
const maxSiblingLinks = 2

func optionalColumns(wide bool) []zoneColumn {
	return []zoneColumn{
		{"LINK kB/s", func(d *api.Digest) string {
			if d.Link == nil {
				return ""
			}
			return fmt.Sprintf("%.1f in, %.1f out", d.Link.InBytesPerS/1e3, d.Link.OutBytesPerS/1e3)
		}},
		{"BUDGET SPENT", func(d *api.Digest) string {
			if d.Budget == nil {
				return ""
			}
			return d.Budget.String()
		}},
		{"LINK SPEED", func(d *api.Digest) string {
			var links []string
			for _, l := range d.Links {
				links = append(links, l.Zone+": "+l.Speeds())
			}
			if !wide && d.SiblingGroup() != "" && len(links) > maxSiblingLinks {
				return fmt.Sprintf("%d links (see --wide)", len(links))
			}
			return strings.Join(links, "; ")
		}},
		{"FASTER ZONES", func(d *api.Digest) string {
			var zones []string
			for _, l := range d.Links {
				if l.ZoneSpeedup > 0 {
					zones = append(zones, fmt.Sprintf("%s %.1fx", l.Zone, l.ZoneSpeedup))
				}
			}
			return strings.Join(zones, ", ")
		}},
		{"PROBLEMS", func(d *api.Digest) string {
			if d.Health == nil || d.Health.Problems == 0 {
				return ""
			}
			return fmt.Sprint(d.Health.Problems)
		}},
		{"LEADER", func(d *api.Digest) string { return d.Leader }},
	}
}

// policyOf returns a zone's policy and mode, like "rubato on", and what circuit breakers have switched off, like
// "rubato on, delays stopped".
func policyOf(d *api.Digest) string {
	s := strings.TrimSpace(d.Policy + " " + d.Mode)
	if d.Trial {
		s += ", trial"
	}
	if d.Guarded {
		s += ", delays stopped"
	}
	if d.Distrusted {
		s += ", forest off"
	}
	return s
}
