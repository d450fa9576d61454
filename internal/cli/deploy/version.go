package deploy

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/build"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

const (
	// checkTimeout replaces the default of --timeout for a start check. The gateway gives up first, and says why.
	checkTimeout = zoneview.StageTimeout + time.Minute
	// warningTimeout limits that wait for a WarningCheck.
	warningTimeout = 15 * time.Second
	// readBackTimeout limits reading the deployed version after that wait.
	readBackTimeout = 10 * time.Second
)

// Check says whether a version must start on a node before it is deployed.
type Check int

// The kinds of checks. For FastCheck, see client.DeployFastChecked. A version that fails WarningCheck is deployed too.
// RollbackCheck passes if the version starts in any zone.
const (
	NoCheck Check = iota
	FullCheck
	FastCheck
	WarningCheck
	RollbackCheck
)

// checkFor does not let the first version of a handler fail: it replaces nothing, and scripts may deploy what it needs
// later. One that is no zip is not checked, since it has no dependencies that could be missing.
func checkFor(f *client.Function, exists, skip bool) Check {
	switch {
	case skip:
	case exists || f.Web != nil:
		return FullCheck
	case f.WithMaxRunning != nil && *f.WithMaxRunning == 0: // none of its code may run yet
	case f.Package == api.PackageZip:
		return WarningCheck
	}
	return NoCheck
}

// forRollback returns the check for a version that was deployed before.
func (c Check) forRollback() Check {
	if c == FullCheck {
		return RollbackCheck
	}
	return c
}

// Version uploads the code of a build, deploys f, and returns it with the fields that the cluster sets. b is nil if the
// cluster has the code.
func (d *Deployer) Version(
	ctx context.Context, f client.Function, b *build.Build, check Check,
) (client.Function, error) {
	var warnings []string
	started := check != NoCheck
	stored := manifest.Stored(&f)
	if f.WithRollout != nil {
		f.WithMaxRunning = nil // it holds for all versions, so it follows the last wave
	}
	err := d.Step(ctx, func(step context.Context) (err error) {
		if b != nil {
			if err := b.Upload(step, d.Client, stored, d.Stderr); err != nil {
				return err
			}
		}
		switch check {
		case NoCheck:
			f.Version, warnings, err = d.Client.DeployWithWarnings(step, f, "")
			return err
		case WarningCheck:
			f.Version, warnings, started, err = d.deployAnyway(step, f)
			return err
		}
		if !d.TimeoutGiven {
			var cancel context.CancelFunc
			step, cancel = context.WithTimeout(ctx, checkTimeout)
			defer cancel()
		}
		f.Version, warnings, err = d.deployChecked(step, f, check)
		return err
	})
	if b != nil && errors.Is(err, api.ErrFunction) {
		return f, b.Explain(err, stored)
	} else if err != nil {
		return f, err
	}
	if b != nil {
		warnings = append(warnings, b.Warnings(stored, started)...)
	}
	warn(d.Stderr, warnings...)
	if f.WithRollout != nil {
		d.follow(api.Rollout{Function: f.Name, Candidate: f.Version})
	}
	ctx, cancel := context.WithTimeout(ctx, readBackTimeout)
	defer cancel()
	if current, err := d.Client.Function(ctx, f.Name); err == nil && current.Version == f.Version {
		return current, nil
	}
	return f, nil
}

// deployAnyway deploys f with a warning if it does not start, or if its start takes long.
func (d *Deployer) deployAnyway(
	ctx context.Context, f client.Function,
) (version uint64, warnings []string, started bool, err error) {
	limit := warningTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	check, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	version, warnings, err = d.deployChecked(check, f, WarningCheck)
	reason, failed := errors.AsType[NotStartedError](err)
	if !failed && (err == nil || check.Err() == nil) {
		return version, warnings, err == nil, err
	}
	version, warnings, err = d.Client.DeployWithWarnings(ctx, f, "")
	if failed {
		_, cause, _ := strings.Cut(string(reason), "because ")
		warnings = append(warnings, f.Name+" is deployed, but "+cause)
	} else {
		warnings = append(warnings, fmt.Sprintf("the new version was not tested: it did not start within %v",
			limit.Round(time.Second)))
	}
	return version, warnings, false, err
}

// deployChecked deploys f if it starts. Otherwise it prints what f has printed.
func (d *Deployer) deployChecked(
	ctx context.Context, f client.Function, check Check,
) (version uint64, warnings []string, err error) {
	deploy := d.Client.DeployChecked
	switch {
	case check == RollbackCheck:
		deploy = d.Client.DeployCheckedAnywhere
	case check == FastCheck:
		deploy = d.Client.DeployFastChecked
	case check == WarningCheck && f.MinWarm == 0: // a script may yet fill the database that its imports read
		deploy = d.Client.DeployCheckedCold
	}
	stop := tasks.Background(ctx, func(ctx context.Context) { d.showWaiting(ctx, &f) })
	version, warnings, err = deploy(ctx, f, "")
	stop()
	e, ok := errors.AsType[*client.Error](err)
	if !ok && errors.Is(err, api.ErrDeadline) {
		return 0, nil, fmt.Errorf("%w while the new version was starting (run rubato versions %s to see whether it "+
			"was deployed)", api.ErrDeadline, f.Name)
	}
	if !ok || e.Code != api.CodeFunction && e.Code != api.CodeDeadline || !strings.Contains(e.Message, "not deployed") {
		return version, warnings, err
	}
	message := strings.TrimPrefix(e.Message, e.Unwrap().Error()+": ")
	if output := strings.TrimRight(client.StartOutput(err), "\n"); output != "" {
		fmt.Fprintf(d.Stderr, "output of the new version:\n%s\n\n", output)
		message = logExcerpt.ReplaceAllString(message, "")
	}
	return 0, nil, NotStartedError(message + startAdvice(e.Message+client.StartOutput(err)))
}

// startAdvice explains the failures of programs that were written to run as a service on one machine.
func startAdvice(failure string) string {
	switch failure = strings.ToLower(failure); {
	case strings.Contains(failure, "read-only file system"), strings.Contains(failure, "readonly database"),
		strings.Contains(failure, "unable to open database file"):
		return "\nRubato has no lasting disk: the code is read-only, and /tmp is lost with its sandbox. Keep data in a " +
			"database or an object store"
	case strings.Contains(failure, "does not listen on port"):
		return "\nif the program subscribes to a broker instead, deploy a handler for its messages: see rubato source add"
	}
	return ""
}

// logExcerpt is the part of a node's message that repeats the end of the output.
var logExcerpt = regexp.MustCompile(` \(log ends in "(?:[^"\\]|\\.)*"\)`)

// NotStartedError is the gateway's message about a version that did not start.
type NotStartedError string

func (e NotStartedError) Error() string { return string(e) + "\nuse --no-check to deploy it anyway" }

func (NotStartedError) Unwrap() error { return api.ErrFunction }
