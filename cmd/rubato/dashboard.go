package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/dashboard"
)

func newDashboard(g *globals) *cobra.Command {
	listen, open := "127.0.0.1:0", false
	cmd := &cobra.Command{
		Use: "dashboard", Short: "Show in a browser what the cluster does",
		Long: `dashboard serves a page that shows calls as they run, the nodes, and why each call ran where it did. It prints
the page's address and runs until you interrupt it. "rubato up" does this by itself.

The page sees what the given token may see. Only this machine reaches it, and only who has the whole address, with the
key behind "#". To look from another machine, forward the port, and open the address there:

  rubato dashboard --listen 127.0.0.1:8000
  ssh -N -L 8000:127.0.0.1:8000 HOST`,
		Example: "  rubato dashboard\n  rubato dashboard --open\n" +
			"  rubato dashboard --server https://gateway:7070 --ca ca.pem",
		Args:        cobra.NoArgs,
		Annotations: map[string]string{watches: "yes"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := g.client()
			if err != nil {
				return err
			}
			ctx, cancel := g.withTimeout(cmd.Context())
			defer cancel()
			d, err := dashboard.Listen(ctx, listen, c, strings.Split(g.server, ","), slog.New(slog.DiscardHandler))
			if errors.Is(err, api.ErrInvalid) {
				return usage("--listen: %v", err)
			}
			if err != nil {
				return err
			}
			if err := showText(cmd, g.output, map[string]string{"url": d.URL()}, d.URL()+"\n"); err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "open this address in a browser; Ctrl-C ends the dashboard")
			if open {
				done, err := openPage(d.URL())
				if err != nil {
					fmt.Fprintf(cmd.ErrOrStderr(), "no browser opens: %v\n", err)
				}
				defer done()
			}
			return d.Serve(ctx)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", listen, "address on this machine; port 0 takes a free one")
	cmd.Flags().BoolVar(&open, "open", false, "open the page in a browser")
	return cmd
}

// openPage opens an address in the user's browser. Other users can read the arguments of programs, so the browser gets a
// file that leads to the address. It is in the home folder, because browsers in a sandbox see no temporary files. done
// removes it.
func openPage(url string) (done func(), err error) {
	home, err := os.UserHomeDir()
	if err != nil {
		return func() {}, err
	}
	f, err := os.CreateTemp(home, "rubato-dashboard-*.html") // only its owner can read it
	if err != nil {
		return func() {}, err
	}
	done = func() { _ = os.Remove(f.Name()) }
	_, err = fmt.Fprintf(f, "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url=%s\">\n", url)
	if err = errors.Join(err, f.Close()); err != nil {
		return done, err
	}
	program := "xdg-open"
	if runtime.GOOS == "darwin" {
		program = "open"
	}
	cmd := exec.Command(program, f.Name())
	if err := cmd.Start(); err != nil {
		return done, err
	}
	go func() { _ = cmd.Wait() }()
	return done, nil
}
