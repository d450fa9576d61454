package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/cli/doctor"
	"github.com/rubato-faas/rubato/internal/dashboard"
)

func newDashboard(g *globals) *cobra.Command {
	listen, open := "127.0.0.1:0", false
	cmd := &cobra.Command{
		Use: "dashboard", Short: "Serve the web dashboard",
		Long: `Serve a web dashboard with rates, errors, latencies, failed calls, nodes and scheduling decisions.
The command prints the URL and runs until interrupted. "rubato up" starts a dashboard automatically.

The dashboard has the permissions of your token. It listens on loopback only and requires the full URL,
including the key after "#". For remote access, forward the port and open the URL on your own machine:

  rubato dashboard --listen 127.0.0.1:8000
  ssh -N -L 8000:127.0.0.1:8000 HOST`,
		Example: "  rubato dashboard\n  rubato dashboard --open\n" +
			"  rubato dashboard --server https://gateway:7070 --ca ca.pem",
		Args:        cobra.NoArgs,
		Annotations: map[string]string{noTimeout: "yes"},
		RunE: func(cmd *cobra.Command, _ []string) error {
			g.warn = nil
			c, err := g.client()
			if err != nil {
				return err
			}
			ctx, cancel := g.withTimeout(cmd.Context())
			defer cancel()
			d, err := dashboard.Listen(ctx, listen, dashboardDeps(c, g.doctorOptions()))
			if errors.Is(err, api.ErrInvalid) {
				return usage("--listen: %v", err)
			}
			if err != nil {
				return err
			}
			if err := showText(cmd, g.output, map[string]string{"url": d.URL()}, d.URL()+"\n"); err != nil {
				return err
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "open this URL in a browser; press Ctrl-C to stop the dashboard")
			if open {
				done, err := openPage(d.URL())
				if err != nil {
					fmt.Fprintf(cmd.ErrOrStderr(), "cannot open a browser: %v\n", err)
				}
				defer done()
			}
			return d.Serve(ctx)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", listen, "loopback address to listen on; port 0 picks a free port")
	cmd.Flags().BoolVar(&open, "open", false, "open the dashboard in a browser")
	return cmd
}

// dashboardDeps describes the cluster that both c and o name.
func dashboardDeps(c *client.Client, o *doctor.Options) dashboard.Deps {
	return dashboard.Deps{
		Cluster: c, Servers: o.Gateways, Log: slog.New(slog.DiscardHandler),
		Diagnose: func(ctx context.Context) any { return doctor.Run(ctx, o) },
	}
}

// openPage opens a URL in the user's browser. Other users can read the arguments of programs, so the browser gets a
// file that redirects to the URL. It is in the home directory, because sandboxed browsers see no temporary files. done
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
	cmd := exec.Command("xdg-open", f.Name())
	switch runtime.GOOS {
	case "darwin":
		cmd = exec.Command("open", f.Name())
	case "windows": // unlike "cmd /c start", it does not interpret the file's name
		cmd = exec.Command("rundll32", "url.dll,FileProtocolHandler", f.Name())
	}
	if err := cmd.Start(); err != nil {
		return done, err
	}
	go func() { _ = cmd.Wait() }()
	return done, nil
}
