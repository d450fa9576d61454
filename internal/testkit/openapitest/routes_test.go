package openapitest

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite "+routesFile)

const (
	routesFile    = "../../../docs/reference/routes.md"
	routesCommand = "go test ./internal/testkit/openapitest -run TestRoutesReference -update"
	routesIntro   = `# HTTP routes

<!-- Generated from openapi.yaml. Do not edit; run:
     ` + routesCommand + ` -->

This page lists every route of a gateway, with the token that it needs. A tenant's token also needs
a sufficient [role](../guides/tokens.md#roles). [HTTP API](http.md) explains headers, errors and
limits, and [openapi.yaml](openapi.yaml) has all parameters and fields.
`
)

func tokenOf(o *Operation) string {
	switch {
	case o.ForOperators():
		return "operator"
	case o.Security == nil:
		return "tenant"
	case len(*o.Security) == 0:
		return "none"
	}
	return "tenant; none if public"
}

func TestRoutesReference(t *testing.T) {
	spec := Load(t, "../../../docs/reference/openapi.yaml")
	operations := slices.SortedFunc(maps.Values(spec.Operations()), func(a, b *Operation) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Method, b.Method))
	})
	var page strings.Builder
	page.WriteString(routesIntro)
	listed := 0
	for _, tag := range spec.doc.Tags {
		fmt.Fprintf(&page, "\n## %s\n\n| route | purpose | token |\n|---|---|---|\n", tag.Name)
		for _, o := range operations {
			if slices.Contains(o.Tags, tag.Name) {
				fmt.Fprintf(&page, "| `%s %s` | %s | %s |\n", o.Method, o.Path, o.Summary, tokenOf(o))
				listed++
			}
		}
	}
	if listed != len(operations) {
		t.Errorf("the page has %d rows for %d operations: give each one of the declared tags", listed, len(operations))
	}
	if *update {
		if err := os.WriteFile(routesFile, []byte(page.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(routesFile); err != nil || string(got) != page.String() {
		t.Errorf("%s is outdated (%v): run %s", routesFile, err, routesCommand)
	}
}
