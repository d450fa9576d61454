package main

import (
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// urlFlags adds the flags for the function URL.
func urlFlags(cmd *cobra.Command, s *api.HTTP) {
	fl := cmd.Flags()
	fl.BoolVar(&s.Public, "public", false, "allow unauthenticated requests to the function URL")
	fl.StringArrayVar(&s.Origins, "cors-origin", nil,
		`allowed CORS origin, such as https://www.example.org, or * for any (repeatable; "" clears the list)`)
	fl.BoolVar(&s.Credentials, "cors-credentials", false, "allow CORS requests with credentials (cookies)")
	fl.StringArrayVar(&s.CallerHeaders, "caller-header", nil,
		"header that identifies the caller, such as X-Shop, and scopes its Idempotency-Key; common ones such as "+
			`Authorization, X-Api-Key and X-Forwarded-User always do (repeatable; "" clears the list)`)
}

// setHTTP sets the flags that were given, and leaves the other settings of the function URL as they are. If nothing is
// set, it leaves out the settings.
func setHTTP(f *client.Function, named api.HTTP, changed func(flag string) bool) {
	var s api.HTTP
	if f.HTTP != nil {
		s = *f.HTTP
	}
	if changed("public") {
		s.Public = named.Public
	}
	if changed("cors-origin") {
		s.Origins = nonEmpty(named.Origins)
	}
	if changed("caller-header") {
		s.CallerHeaders = nonEmpty(named.CallerHeaders)
	}
	if changed("cors-credentials") {
		s.Credentials = named.Credentials
	}
	if f.HTTP = &s; reflect.ValueOf(s).IsZero() {
		f.HTTP = nil
	}
}

// nonEmpty returns the elements that are not empty, or nil if there are none.
func nonEmpty(list []string) (out []string) {
	for _, s := range list {
		if s != "" {
			out = append(out, s)
		}
	}
	return out
}

// printFunctionURL prints the URL of a function that was deployed, and who can call it there.
func printFunctionURL(cmd *cobra.Command, g *globals, f *client.Function) {
	switch w, url := cmd.ErrOrStderr(), f.URL; {
	case url == "":
	case f.HTTP != nil && f.HTTP.Public && !f.Controls.Private:
		fmt.Fprintf(w, "anyone can call it at %s\n", url)
	case g.bearer() != "":
		fmt.Fprintf(w, "with a token, call it at %s\n", url)
	default:
		fmt.Fprintf(w, "call it at %s\n", url)
	}
}

// printURLs prints the URLs of a function and of its aliases.
func printURLs(w io.Writer, f *client.Function) {
	fmt.Fprintf(w, "\nURL: %s\n", f.URL)
	for _, alias := range slices.Sorted(maps.Keys(f.AliasURLs)) {
		fmt.Fprintf(w, "URL of alias %s: %s\n", alias, f.AliasURLs[alias])
	}
	if f.Controls.Private {
		fmt.Fprintf(w, "Private: all versions require a token (to undo: rubato private %s --undo)\n", f.Name)
	}
}
