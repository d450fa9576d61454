package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

const (
	// A deployment that waits for its version to start says so after progressDelay, and then each progressInterval.
	progressDelay    = 2 * time.Second
	progressInterval = 10 * time.Second
	// checkTimeout replaces the default of --timeout for that wait. The gateway gives up first, and says why.
	checkTimeout = zoneview.StageTimeout + time.Minute
	// readBackTimeout limits reading the deployed version after that wait.
	readBackTimeout = 10 * time.Second
)

func addNoCheck(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "no-check", false, "deploy without checking that the new version starts")
}

// fastCheck marks a command whose deployments use client.DeployFastChecked.
const fastCheck = "fast-check"

// deployChecked deploys f if it starts. Otherwise it prints what f has printed.
func deployChecked(
	ctx context.Context, cmd *cobra.Command, c *client.Client, f client.Function,
) (version uint64, warnings []string, err error) {
	if !cmd.Flags().Changed("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(cmd.Context(), checkTimeout)
		defer cancel()
	}
	deploy := c.DeployChecked
	if cmd.Annotations[fastCheck] != "" {
		deploy = c.DeployFastChecked
	}
	stop := showWaiting(ctx, cmd, f.Name)
	version, warnings, err = deploy(ctx, f, "")
	stop()
	e, ok := errors.AsType[*client.Error](err)
	if !ok && errors.Is(err, api.ErrDeadline) {
		return 0, nil, fmt.Errorf("%w while the new version was starting (run rubato versions %s to see whether it "+
			"was deployed)",
			api.ErrDeadline, f.Name)
	}
	if !ok || e.Code != api.CodeFunction && e.Code != api.CodeDeadline || !strings.Contains(e.Message, "not deployed") {
		return version, warnings, err
	}
	message := strings.TrimPrefix(e.Message, e.Unwrap().Error()+": ")
	if output := strings.TrimRight(client.StartOutput(err), "\n"); output != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "output of the new version:\n%s\n\n", output)
		message = logExcerpt.ReplaceAllString(message, "")
	}
	return 0, nil, notStartedError(message)
}

// logExcerpt is the part of a node's message that repeats the end of the output.
var logExcerpt = regexp.MustCompile(` \(log ends in "(?:[^"\\]|\\.)*"\)`)

// notStartedError is the gateway's message about a version that did not start.
type notStartedError string

func (e notStartedError) Error() string { return string(e) + "\nuse --no-check to deploy it anyway" }

func (notStartedError) Unwrap() error { return api.ErrFunction }

// showWaiting prints that the command waits, until stop is called.
func showWaiting(ctx context.Context, cmd *cobra.Command, name string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var printing sync.WaitGroup
	printing.Go(func() {
		if !tasks.Sleep(ctx, progressDelay) {
			return
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "waiting for the new version of %s to start (--no-check skips this) ...\n", name)
		for waited := progressDelay + progressInterval; tasks.Sleep(ctx, progressInterval); waited += progressInterval {
			fmt.Fprintf(cmd.ErrOrStderr(), "still waiting after %v ...\n", waited)
		}
	})
	return func() { cancel(); printing.Wait() }
}
