package main

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/setting"
)

// noLimit is the value of a flag that removes its limit.
const noLimit = "none"

// addLimitFlags adds the flags that fill p.
func addLimitFlags(p *client.LimitsPatch, cmd *cobra.Command) *cobra.Command {
	f := cmd.Flags()
	number := func(name, help string, parse func(string) (int, error), set func(int)) {
		f.Func(name, help, func(s string) error {
			if strings.EqualFold(s, noLimit) {
				set(0)
				return nil
			}
			n, err := parse(s)
			if err == nil && (n < 1 || n > math.MaxInt32) {
				err = errNoCount
			}
			set(n)
			return err
		})
	}
	number("max-running", "`N` calls may run at once in each zone", parseCount, func(n int) { p.MaxRunning = &n })
	number("calls-per-second", "each gateway accepts `N` calls per second", parseCount,
		func(n int) { p.CallsPerSecond = &n })
	number("memory", "largest memory `SIZE` of a function, such as 512MB", setting.ParseMB,
		func(n int) { p.MemoryMB = &n })
	number("functions", "the tenant may have `N` functions", parseCount, func(n int) { p.Functions = &n })
	number("stored", "`SIZE` of its objects and code at the hub and at each site, such as 10GB", setting.ParseMB,
		func(n int) { p.StoredBytes = new(int64(n) << 20) })
	f.Func("zones", "comma-separated `ZONES` where its calls may run", func(s string) (err error) {
		if p.Zones == nil {
			p.Zones = &[]string{}
		}
		for zone := range strings.SplitSeq(s, ",") {
			if zone = strings.TrimSpace(zone); s != noLimit {
				*p.Zones, err = append(*p.Zones, zone), cmp.Or(err, api.CheckName("zone", zone))
			}
		}
		return err
	})
	return cmd
}

var errNoCount = errors.New(`want 1 or more, or "none" for no limit ("rubato tenant suspend" stops everything)`)

func parseCount(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, errNoCount
	}
	return n, nil
}

// formatLimits writes limits as their flags take them.
func formatLimits(l *api.TenantLimits) string {
	var parts []string
	add := func(set bool, flag string, value any) {
		if set {
			parts = append(parts, fmt.Sprintf("%s=%v", flag, value))
		}
	}
	size := func(bytes int64) string {
		switch {
		case bytes%(1<<30) == 0:
			return fmt.Sprintf("%dGB", bytes>>30)
		case bytes%(1<<20) == 0:
			return fmt.Sprintf("%dMB", bytes>>20)
		}
		return fmt.Sprintf("%dB", bytes)
	}
	add(l.MaxRunning > 0, "max-running", l.MaxRunning)
	add(l.CallsPerSecond > 0, "calls-per-second", l.CallsPerSecond)
	add(l.MemoryMB > 0, "memory", size(int64(l.MemoryMB)<<20))
	add(l.Functions > 0, "functions", l.Functions)
	add(l.StoredBytes > 0, "stored", size(l.StoredBytes))
	add(len(l.Zones) > 0, "zones", strings.Join(l.Zones, ","))
	return cmp.Or(strings.Join(parts, " "), noLimit)
}
