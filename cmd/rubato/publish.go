package main

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

func newVersions(g *globals) *cobra.Command {
	byZone := false
	cmd := &cobra.Command{
		Use: "versions NAME", Short: "List the versions of a function", Args: cobra.ExactArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `List the last ten versions of a function and all published versions, oldest first. Calls
without a version or alias run the latest one.`,
		Example: "  rubato versions thumb\n  rubato versions thumb --zones",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if byZone {
				return showZoneVersions(ctx, cmd, g, c, a[0])
			}
			known, err := versionsOf(ctx, c, a[0])
			if err != nil {
				return err
			}
			aliases, err := c.Aliases(ctx, a[0])
			if err != nil {
				return err
			}
			return show(cmd, g.output, known, "VERSION\tPUBLISHED\tALIASES\tRUNTIME\tARTIFACT\tMEMORY",
				func(row func(...any)) {
					for i, f := range known {
						var names []string
						for _, a := range aliases {
							if a.Uses(f.Version) || a.Version == 0 && i == len(known)-1 {
								names = append(names, a.Name)
							}
						}
						published := "-"
						if f.Published {
							published = "yes"
						}
						row(f.Version, published, cmp.Or(strings.Join(names, " "), "-"), runtimeOf(&f), short(f.Artifact),
							fmt.Sprintf("%d MB", f.MemoryMB))
					}
				})
		}),
	}
	cmd.Flags().BoolVar(&byZone, "zones", false, "list the version that each zone runs")
	return cmd
}

func showZoneVersions(ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, name string) error {
	all, err := c.FunctionZones(ctx, name)
	if err != nil {
		return err
	}
	return show(cmd, g.output, all, "ZONE\tVERSION\tSTATE\tCALLS\tERRORS", func(row func(...any)) {
		for i := range all.Zones {
			z := &all.Zones[i]
			version, state := fmt.Sprint(z.Version), "current"
			if z.Version == 0 {
				version = "?"
			}
			if z.Version != z.Wanted {
				state = fmt.Sprint("will get version ", z.Wanted)
			}
			if runs := z.RunsOf(z.Version); z.Online {
				row(z.Zone, version, state, runs.Calls, runs.Errors)
			} else {
				row(z.Zone, version, "offline, "+state, "-", "-")
			}
		}
	})
}

func newPublish(g *globals) *cobra.Command {
	undo := false
	cmd := &cobra.Command{
		Use: "publish NAME [VERSION]", Short: "Publish a version, so that it is kept and callable by number",
		Args: cobra.RangeArgs(1, 2), ValidArgsFunction: g.functionNames,
		Long: `Publish a version (default: the latest) and print its number. A published version is kept as
long as the function exists, and "rubato invoke NAME:VERSION" calls it. A version can be published only
while it is among the last three.`,
		Example: "  rubato publish thumb\n  rubato publish thumb 3 --undo",
		RunE: func(cmd *cobra.Command, a []string) error {
			version := uint64(0)
			if len(a) == 2 {
				var ok bool
				if version, ok = api.ParseVersion(a[1]); !ok || version == 0 {
					return usage("version %q: want a number such as 3 (run rubato versions %s to list "+
						"them)", a[1], a[0])
				}
			}
			if undo && version == 0 {
				return usage("--undo requires VERSION")
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				if undo {
					return c.Unpublish(ctx, a[0], version)
				}
				n, err := c.Publish(ctx, a[0], version)
				if err != nil {
					return err
				}
				return show(cmd, g.output, map[string]any{"name": a[0], "version": n}, "FUNCTION\tPUBLISHED VERSION",
					oneRow(a[0], n))
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "unpublish the version; no alias may refer to it")
	return cmd
}

func newAlias(g *globals) *cobra.Command {
	var remove, sticky bool
	cmd := &cobra.Command{
		Use: "alias NAME [ALIAS VERSION [VERSION=PERCENT]]", Short: "Point an alias at a version, or split traffic " +
			"between two",
		Args: cobra.RangeArgs(1, 4), ValidArgsFunction: g.functionNames,
		Long: `Create or update an alias, which callers use instead of a version number: "rubato invoke
NAME:ALIAS". A second version receives PERCENT of the calls, for example for a canary release. Both versions
are published automatically. The version "latest" always refers to the latest version.

With only NAME, list the function's aliases.`,
		Example: "  rubato alias thumb live 3         # point thumb:live at version 3\n" +
			"  rubato alias thumb live 3 4=10    # send 10% of its calls to version 4\n" +
			"  rubato alias thumb                # list aliases\n" +
			"  rubato alias thumb live --delete",
		RunE: func(cmd *cobra.Command, a []string) error {
			if remove {
				if len(a) != 2 {
					return usage("--delete requires NAME and ALIAS")
				}
				return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
					return c.DeleteAlias(ctx, a[0], a[1])
				})
			}
			var alias *api.Alias
			if len(a) > 1 {
				var err error
				if alias, err = parseAlias(a[1], a[2:]); err != nil {
					return err
				}
				alias.Sticky = sticky
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				if alias != nil {
					if err := c.PutAlias(ctx, a[0], *alias); err != nil {
						return err
					}
					return showAliases(cmd, g, a[0], []api.Alias{*alias})
				}
				all, err := c.Aliases(ctx, a[0])
				if err != nil {
					return err
				}
				return showAliases(cmd, g, a[0], all)
			})
		},
	}
	cmd.Flags().BoolVar(&sticky, "sticky", false, "split by affinity key, so that each visitor stays on one version")
	cmd.Flags().BoolVar(&remove, "delete", false, "delete the alias; its versions stay published")
	return cmd
}

// parseAlias reads VERSION [VERSION=PERCENT].
func parseAlias(name string, versions []string) (*api.Alias, error) {
	a := &api.Alias{Name: name}
	if len(versions) == 0 {
		return nil, usage("alias %s: want a version number such as 3", name)
	}
	var ok bool
	if a.Version, ok = api.ParseVersion(versions[0]); versions[0] != latest && (!ok || a.Version == 0) {
		return nil, usage("version %q: want a number such as 3, or %s", versions[0], latest)
	}
	if len(versions) == 2 {
		version, share, _ := strings.Cut(versions[1], "=")
		percent, err := strconv.ParseFloat(strings.TrimSuffix(share, "%"), 64)
		if a.Other, ok = api.ParseVersion(version); !ok || err != nil || !(percent >= .1 && percent <= 99.9) {
			return nil, usage("second version %q: want VERSION=PERCENT, such as 4=10",
				versions[1])
		}
		a.OtherPermille = int(math.Round(percent * 10))
	}
	return a, a.Validate()
}

// latest stands for the newest version, whatever its number is.
const latest = "latest"

func showAliases(cmd *cobra.Command, g *globals, name string, all []api.Alias) error {
	return show(cmd, g.output, all, "FUNCTION\tALIAS\tVERSION\tSECOND VERSION", func(row func(...any)) {
		for _, a := range all {
			second := "-"
			if a.Other != 0 {
				second = fmt.Sprintf("%d (%g %% of the calls)", a.Other, float64(a.OtherPermille)/10)
			}
			if a.Other != 0 && a.Sticky {
				second += ", sticky"
			}
			version := latest
			if a.Version != 0 {
				version = strconv.FormatUint(a.Version, 10)
			}
			row(name, a.Name, version, second)
		}
	})
}
