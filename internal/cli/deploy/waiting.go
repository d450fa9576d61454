package deploy

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// A deployment that waits for its version to start says so after progressDelay, and then each progressInterval.
const (
	progressDelay    = 2 * time.Second
	progressInterval = 10 * time.Second
)

// showWaiting prints that the command waits for f to start, and why if a node says so, until ctx is done.
func (d *Deployer) showWaiting(ctx context.Context, f *client.Function) {
	began := time.Now()
	if !tasks.Sleep(ctx, progressDelay) {
		return
	}
	fmt.Fprintf(d.Stderr, "waiting for the new version of %s to start (--no-check skips this) ...\n", f.Name)
	causes := make(chan string, 1)
	if f.Web != nil {
		defer tasks.Background(ctx, func(ctx context.Context) { d.findOtherPort(ctx, f.Name, began, causes) })()
	}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case cause := <-causes:
			warn(d.Stderr, cause)
		case <-tick.C:
			fmt.Fprintf(d.Stderr, "still waiting after %v ...\n", time.Since(began).Round(time.Second))
		}
	}
}

// otherPortRE matches what a node logs about a starting server that has opened another port than its own.
var otherPortRE = regexp.MustCompile(`(?m)^rubato: (the server listens on port [ -~]+)$`)

// findOtherPort sends that line once, long before the start times out.
func (d *Deployer) findOtherPort(ctx context.Context, name string, since time.Time, found chan<- string) {
	q := client.LogQuery{Functions: []string{name}, Since: since}
	_ = d.Client.FollowLogs(ctx, q, func(page wire.LogPage) error { // the error of the start has it too
		for _, l := range page.Lines {
			if line := otherPortRE.FindStringSubmatch(l.Text); line != nil {
				found <- line[1]
				return io.EOF
			}
		}
		return nil
	})
}
