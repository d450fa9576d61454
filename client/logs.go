package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// Logs returns the output of a function's last completed calls in all reachable zones.
func (c *Client) Logs(ctx context.Context, name string, last int) ([]wire.LogLine, error) {
	return get[[]wire.LogLine](ctx, c, functionPath(name, "/logs?last="+strconv.Itoa(last)))
}

// MaxLogEntries is the most that a gateway returns.
const MaxLogEntries = 1000

// LogQuery selects output of the tenant's functions. Fields that are zero select everything.
type LogQuery struct {
	// Functions are names. App selects the functions of an application instead.
	Functions []string
	App       string
	Call      string // a call's ID
	Zone      string
	// Since and Until select the entries whose period overlaps with theirs, by the nodes' clocks.
	Since, Until time.Time
	// Last is the number of entries, up to MaxLogEntries, which is also what 0 means.
	Last int
}

// SearchLogs returns the newest output that q selects in all reachable zones, including that of running calls.
func (c *Client) SearchLogs(ctx context.Context, q LogQuery) (wire.LogPage, error) {
	return c.searchLogs(ctx, &q, 0)
}

// searchLogs omits the entries that have not changed within window, unless that is 0.
func (c *Client) searchLogs(ctx context.Context, q *LogQuery, window time.Duration) (wire.LogPage, error) {
	last := cmp.Or(q.Last, MaxLogEntries)
	v := url.Values{"function": q.Functions, "last": {strconv.Itoa(last)}}
	for name, text := range map[string]string{"app": q.App, "call": q.Call, "zone": q.Zone} {
		if text != "" {
			v.Set(name, text)
		}
	}
	for name, ms := range map[string]int64{
		"since_ms": q.Since.UnixMilli(), "until_ms": q.Until.UnixMilli(), "changed_ms": window.Milliseconds(),
	} {
		if ms > 0 {
			v.Set(name, strconv.FormatInt(ms, 10))
		}
	}
	return get[wire.LogPage](ctx, c, "/v1/logs?"+v.Encode())
}

// Timing of FollowLogs.
const (
	followInterval = 500 * time.Millisecond
	// followSlack is how long a request usually takes at most. After a slower one, the next covers its period again.
	followSlack = 3 * time.Second
)

// FollowLogs passes the last q.Last entries to show, and then new output twice a second, until ctx is done or show
// fails. An entry that grows comes again, with only its new text. Truncated means that output was skipped.
//
// Once the first request has succeeded, it outlasts a gateway that is down or overloaded, which Missing calls
// "gateway". It returns nil when ctx is done.
func (c *Client) FollowLogs(ctx context.Context, q LogQuery, show func(wire.LogPage) error) error {
	f := follower{initial: q.Last}
	q.Last = MaxLogEntries
	for range tasks.Poll(ctx, followInterval) {
		began := time.Now()
		page, err := c.searchLogs(ctx, &q, f.window(began))
		switch {
		case ctx.Err() != nil:
			return nil
		case err == nil:
			f.advance(&page, began, time.Now())
		case f.covered.IsZero() || !isTemporary(err):
			return err
		default:
			page = wire.LogPage{Missing: []string{"gateway"}}
		}
		if err := show(page); err != nil {
			return err
		}
	}
	return nil
}

func isTemporary(err error) bool {
	var e *Error
	return !errors.As(err, &e) || e.Status >= http.StatusInternalServerError || errors.Is(err, api.ErrOverloaded)
}

// followedEntries is how many entries a follower remembers at least. One that it has forgotten is shown again whole
// if it grows.
const followedEntries = 16 * MaxLogEntries

// follower turns overlapping pages into new output. Nodes keep no state for it.
type follower struct {
	initial int                  // entries of the first page to show; 0 is all
	covered time.Time            // all changes before it were received, except those of gaps
	gaps    map[string]time.Time // covered, when each zone or node went missing
	// shown has the bytes of each entry that were shown. When it is full, it replaces older.
	shown, older map[wire.LogLine]int64
}

// window returns how far back a request that begins now must look, or 0 for the first.
func (f *follower) window(now time.Time) time.Duration {
	if f.covered.IsZero() {
		return 0
	}
	return now.Sub(f.covered) + followSlack
}

// advance removes from the page of a request what was already shown.
func (f *follower) advance(page *wire.LogPage, began, ended time.Time) {
	first, all := f.covered.IsZero(), page.Lines
	if f.shown == nil || len(f.shown) >= followedEntries {
		f.older, f.shown = f.shown, map[wire.LogLine]int64{}
	}
	page.Lines = nil
	reachesBack := false
	for i, line := range all {
		key := line
		key.Text, key.CutBytes, key.Running = "", 0, false
		before := max(f.shown[key], f.older[key])
		reachesBack = reachesBack || before > 0 && line.ID != "" && !line.Running
		text, size := line.After(before)
		f.shown[key] = max(before, size)
		if text != "" && (!first || f.initial == 0 || i >= len(all)-f.initial) {
			line.Text, line.CutBytes = text, max(0, line.CutBytes-before)
			page.Lines = append(page.Lines, line)
		}
	}
	// Pages overlap. If this one has a completed call that was shown, the older entries that it lacks were shown too.
	page.Truncated = page.Truncated && !first && !reachesBack

	if first {
		f.covered, f.gaps = began, map[string]time.Time{}
	}
	absent := page.Missing
	for _, name := range absent {
		f.gaps[name] = cmp.Or(f.gaps[name], f.covered)
	}
	if ended.Sub(began) <= followSlack {
		f.covered = began
	}
	maps.DeleteFunc(f.gaps, func(name string, since time.Time) bool {
		back := !slices.Contains(absent, name)
		if back && since.Before(f.covered) {
			f.covered = since
		}
		return back
	})
}
