package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/profile"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

func newProfile(g *globals) *cobra.Command {
	var seconds int
	var file, node, coordinator string
	cmd := &cobra.Command{
		Use: "profile [KIND]", Args: cobra.MaximumNArgs(1),
		ValidArgs: profile.Kinds(),
		Short:     "Capture a pprof profile of a running daemon",
		Long: `Capture a profile for "go tool pprof" from the scheduler at --server, a node in its zone, or a
coordinator. Under "rubato up" and "rubato site", all daemons on a machine share one process and therefore one
profile. Requires an operator token.

KIND is one of ` + strings.Join(profile.Kinds(), ", ") + ". The default is cpu.",
		Example: "  rubato profile\n  rubato profile heap --node edge-n1 --file heap.pprof\n" +
			"  rubato profile goroutine --coordinator g1",
		RunE: func(cmd *cobra.Command, a []string) error {
			kind := append(a, "cpu")[0]
			if err := profile.Check(kind, seconds); err != nil {
				return usage("%v", err)
			}
			file = cmp.Or(file, kind+".pprof")
			if profile.Recorded(kind) {
				fmt.Fprintf(cmd.ErrOrStderr(), "recording for %d s\n", seconds)
				if g.timeout > 0 {
					g.timeout += time.Duration(seconds) * time.Second
				}
			}
			query := url.Values{"seconds": {strconv.Itoa(seconds)}, "node": {node}, "coordinator": {coordinator}}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				r, err := c.Do(ctx, http.MethodGet, "/v1/profile/"+kind+"?"+query.Encode(), nil, nil)
				if err != nil {
					return err
				}
				defer r.Body.Close()
				content, err := io.ReadAll(r.Body)
				if err != nil {
					return err
				}
				if file == input.Stdio {
					_, err := cmd.OutOrStdout().Write(content)
					return err
				}
				if err := os.WriteFile(file, content, 0o600); err != nil {
					return err
				}
				fmt.Fprintf(cmd.ErrOrStderr(), "wrote %s; view it with: go tool pprof -top %s\n", file, file)
				return nil
			})
		},
	}
	f := cmd.Flags()
	f.IntVar(&seconds, "seconds", 10, "duration of a cpu, block or mutex profile, in seconds")
	f.StringVar(&file, "file", "", "output file (default: KIND.pprof; -: standard output)")
	f.StringVar(&node, "node", "", "profile this node of the gateway's zone")
	f.StringVar(&coordinator, "coordinator", "", "profile this coordinator (its raft.id)")
	return cmd
}
