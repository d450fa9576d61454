package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/doctor"
	"github.com/rubato-faas/rubato/internal/console"
)

// unisolatedVersion is a callable version that runs without isolation.
type unisolatedVersion struct {
	Version   uint64 `json:"version"`
	Requested bool   `json:"requested,omitempty"` // with --isolation process
}

// unisolatedVersions looks at the published versions and at the last one, which is the newest.
func unisolatedVersions(versions []client.Function) (out []unisolatedVersion) {
	for i := range versions {
		f := &versions[i]
		if unisolated, requested := f.Unisolated(f.Runtime); unisolated && (f.Published || i == len(versions)-1) {
			out = append(out, unisolatedVersion{f.Version, requested})
		}
	}
	return out
}

func printUnisolated(w io.Writer, versions []unisolatedVersion) {
	numbers := map[bool][]string{} // by Requested
	for _, v := range versions {
		numbers[v.Requested] = append(numbers[v.Requested], fmt.Sprint(v.Version))
	}
	if list := numbers[false]; list != nil {
		fmt.Fprintf(w, "\nVersions without isolation: %s. They were deployed before or during an upgrade.\n%s\n",
			strings.Join(list, ", "), strings.Join(console.Wrap(doctor.UnisolatedFix, console.DefaultWidth), "\n"))
	}
	if list := numbers[true]; list != nil {
		fmt.Fprintf(w, "\nVersions without isolation, as requested with --isolation process: %s.\n",
			strings.Join(list, ", "))
	}
}
