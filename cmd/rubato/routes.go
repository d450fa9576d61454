package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// printScheduling prints the settings for zones, affinity keys and sketches, if the function has any.
func printScheduling(w io.Writer, f *client.Function) {
	var lines []string
	if len(f.Sites) > 0 {
		lines = append(lines, "Runs only in: "+strings.Join(f.Sites, ", "))
	}
	if f.AffinityFrom != "" {
		lines = append(lines, "Affinity key from: "+string(f.AffinityFrom))
	}
	if f.NoSketch {
		lines = append(lines, "Request sketches: off")
	}
	if lines != nil {
		fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
}

func printRoutes(w io.Writer, all *api.FunctionRoutes) error {
	if all.Off != "" {
		fmt.Fprintf(w, "\nRequest sketches are off: %s.\n", all.Off)
	}
	if len(all.Routes) == 0 {
		return nil
	}
	heading := "ROUTE\tCALLS\tPREDICTED MS"
	if slices.ContainsFunc(all.Routes, func(r api.Route) bool { return r.KeyMissMs > 0 }) {
		heading += "\tAFTER A KEY MISS"
	}
	predicted := func(runMs float64) string {
		if runMs == 0 {
			return "-"
		}
		return ms(runMs)
	}
	fmt.Fprintln(w)
	err := table(w, heading, func(row func(...any)) {
		for _, r := range all.Routes {
			row(r.Template, r.Calls, predicted(r.RunMs), predicted(r.KeyMissMs))
		}
		if all.OtherCalls > 0 {
			row("(other)", all.OtherCalls, "-", "-")
		}
	})
	if len(all.Silent) > 0 {
		fmt.Fprintf(w, "Without the calls in %s: no response.\n", strings.Join(all.Silent, ", "))
	}
	return err
}
