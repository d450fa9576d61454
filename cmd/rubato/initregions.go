//go:build linux

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/cli/setup"
)

func (o *initOptions) regionFlag(cmd *cobra.Command, more string) {
	cmd.Flags().StringArrayVar(&o.regions, "region", nil,
		"a region and its machines, such as eu:a=10.1.0.1,eu2/b=10.1.0.2"+more)
	cmd.Flags().StringSliceVar(&o.tiers, "tier", nil,
		`edge or core for the new zones, or ZONE=TIER for one (default: edge if the name contains "edge")`)
	cmd.Flags().StringVar(&o.zoneRegion, "zone-region", "",
		"region of the new zones of the hub; its core zones are home zones for each other's functions")
}

// newPlan returns the plan of a new cluster with these machines at its hub.
func (o *initOptions) newPlan(machines []setup.Named) (*setup.Plan, error) {
	var regions []setup.Region
	for _, text := range o.regions {
		r, err := setup.ParseRegion(text)
		if err != nil {
			return nil, err
		}
		regions = append(regions, r)
	}
	if err := setup.SetTiers(o.tiers, append([]setup.Region{{Machines: machines}}, regions...)...); err != nil {
		return nil, err
	}
	if len(o.regions) == 0 {
		return setup.NewPlan(machines, o.servers, o.names())
	}
	return setup.NewRegionsPlan(machines, regions, o.servers, o.names())
}

// takeRegion turns the --region of "init add" into its site. It returns the machines to add.
func (o *initOptions) takeRegion(c *setup.Cluster, machines []setup.Named) ([]setup.Named, error) {
	if len(o.regions) == 0 {
		return machines, nil
	}
	if len(o.regions) > 1 || len(machines) > 0 || o.site != "" {
		return nil, usage("--region: add to one region at a time, without --site or other machines")
	}
	r, err := setup.ParseRegion(o.regions[0])
	if err != nil {
		return nil, asUsage(err)
	}
	o.site = r.Name
	return r.Machines, asUsage(c.Plan.DeclareRegion(r.Name))
}

// noteTiers says where a name has decided the tier of a zone.
func noteTiers(cmd *cobra.Command, p *setup.Plan) {
	for _, zone := range p.EdgeByName {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: zone %s is an edge zone, because its name contains \"edge\". "+
			"--tier %[1]s=core would make it a core zone.\n", zone)
	}
}
