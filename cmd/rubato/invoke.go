package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

func newInvoke(g *globals) *cobra.Command {
	var i client.Invocation
	var file string
	var async, wait, verbose bool
	cmd := &cobra.Command{
		Use: "invoke NAME [PAYLOAD]", Short: "Call a function", Args: cobra.RangeArgs(1, 2),
		ValidArgsFunction: g.functionNames, Annotations: map[string]string{noTimeout: "yes"},
		Long: `Call a function and print its result. NAME calls the latest version, NAME:VERSION a published
version, and NAME:ALIAS an alias (see "rubato alias").

The payload comes from PAYLOAD, --file or standard input. Standard input is read if PAYLOAD is "-", or if
PAYLOAD is omitted and standard input is a file or a pipe. If a pipe sends nothing for 5s, the call has no
payload; "-" waits indefinitely. In a shell loop that reads from a pipe, add </dev/null, or invoke consumes
the rest of the loop's input.

With --async, print the call ID and return immediately, unless --wait is set. With -o json, print the same
document as "rubato result -o json": id, state, and the result or error.

In every output format, the exit code is 3 if the function failed and 1 if the call failed for another reason.`,
		Example: "  rubato invoke matmul '{\"n\":200}'\n  rubato invoke wordcount --input books/moby.txt -v\n" +
			"  rubato invoke thumb:live '{\"width\":100}'\n" +
			"  echo hello | rubato invoke upper\n  rubato invoke gzip '{\"level\":9}' --input logs/1.txt --async --wait",
		RunE: func(cmd *cobra.Command, a []string) error {
			if wait && !async {
				return usage("--wait requires --async: a synchronous call always waits for the result")
			}
			i.Function = a[0]
			var err error
			if i.Payload, err = payload(cmd.Context(), cmd.InOrStdin(), cmd.ErrOrStderr(), a[1:], file); err != nil {
				return err
			}
			return withFileHint(a[1:], g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				if async {
					err = invokeAsync(ctx, cmd, g, c, i, wait)
				} else {
					err = invokeNow(ctx, cmd, g, c, i, verbose)
				}
				if _, ok := modelInstead(ctx, c, a[0], err); ok {
					return fmt.Errorf("%s is a model: call it through OpenAI's API, with POST /v1/chat/completions", a[0])
				}
				return err
			}))
		},
	}
	f := cmd.Flags()
	f.StringVarP(&file, "file", "f", "", "read the payload from this file (-: standard input)")
	f.StringSliceVar(&i.Inputs, "input", nil,
		"keys of input objects, or s3://BUCKET/KEY as a placement hint (repeatable, comma-separated)")
	f.BoolVar(&async, "async", false, "print the call ID instead of waiting for the result")
	f.BoolVar(&wait, "wait", false, "with --async: wait for the result")
	f.DurationVar(&i.Deadline, "deadline", 0,
		"deadline for the result (0: only the function's timeout applies)")
	f.StringVar(&i.IdempotencyKey, "idempotency-key", "", "calls with the same key run once and return the same result")
	f.StringVar(&i.Affinity, "affinity", "", "affinity key: prefer the node that ran the last call with this key")
	f.IntVar(&i.Priority, "priority", 0,
		"priority from 1 to 9; selects the class deferrable (1-3), latency (7-9) or default (others)")
	f.BoolVarP(&verbose, "verbose", "v", false, "print the placement and a latency breakdown to stderr")
	return cmd
}

func invokeNow(
	ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, i client.Invocation, verbose bool,
) error {
	res, err := c.Invoke(ctx, i)
	if e, ok := errors.AsType[*client.Error](err); ok && g.output == "json" {
		s := client.State{ID: e.RequestID, State: "done", Code: e.Code, Message: e.Message, Result: e.Detail}
		return errors.Join(writeJSON(cmd.OutOrStdout(), s), err)
	}
	if err != nil {
		return err
	}
	if verbose {
		h := res.Header
		fmt.Fprintf(cmd.ErrOrStderr(), "id %s\n%s on %s/%s, start %s\n%s\n", res.ID,
			h.Get("X-Decision"), h.Get("X-Zone"), h.Get("X-Node"), h.Get("X-Start-Type"), phases(h.Get("Server-Timing")))
		var u api.S3Use
		if _, err := fmt.Sscanf(h.Get("X-S3-Cache"), "hits=%d, misses=%d, saved-bytes=%d, downloaded-bytes=%d",
			&u.Hits, &u.Misses, &u.SavedBytes, &u.DownloadedBytes); err == nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "s3 cache: hits %d, misses %d, saved %s, downloaded %s\n",
				u.Hits, u.Misses, console.Size(u.SavedBytes), console.Size(u.DownloadedBytes))
		}
	}
	if g.output == "json" {
		s := client.State{ID: res.ID, State: "done"}
		setResult(&s, res.Body)
		return writeJSON(cmd.OutOrStdout(), s)
	}
	w := cmd.OutOrStdout()
	if _, err = w.Write(res.Body); err == nil && console.IsTerminal(w) && len(res.Body) > 0 &&
		!bytes.HasSuffix(res.Body, []byte("\n")) {
		_, err = fmt.Fprintln(w) // otherwise the shell prompt follows on the same line
	}
	return err
}

// phases turns a header like "queue;dur=0.000, run;dur=26.749" into "took 26.7 ms: run 26.7".
func phases(timing string) string {
	var sum float64
	var parts []string
	for part := range strings.SplitSeq(timing, ", ") {
		name, dur, _ := strings.Cut(part, ";dur=")
		if took, err := strconv.ParseFloat(dur, 64); err == nil && took >= .05 {
			sum += took
			parts = append(parts, name+" "+ms(took))
		}
	}
	return strings.TrimSuffix("took "+ms(sum)+" ms: "+strings.Join(parts, ", "), ": ")
}

// withFileHint adds to the error of a failed call that its payload was the name of a file, not the content. Other tools
// read such a file. Here the text is a valid payload, so only a function can say that it is wrong.
func withFileHint(a []string, err error) error {
	var e *client.Error
	if len(a) == 0 || !errors.As(err, &e) || e.Code != api.CodeFunction && e.Code != api.CodeInvalid {
		return err
	}
	name, uri := strings.CutPrefix(a[0], "file://")
	name, at := strings.CutPrefix(name, "@")
	if st, serr := os.Stat(name); !uri && !at && (serr != nil || !st.Mode().IsRegular()) {
		return err
	}
	return fmt.Errorf("the payload was the text %.100q (to send a file, use --file %.100s): %w", a[0], name, err)
}

// payload returns the payload from the argument, a file, or standard input.
func payload(ctx context.Context, stdin io.Reader, stderr io.Writer, a []string, file string) ([]byte, error) {
	switch {
	case file != "" && len(a) > 0:
		return nil, usage("both PAYLOAD and --file are set: use only one")
	case file == input.Stdio, len(a) > 0 && a[0] == input.Stdio: // without a time limit
		return io.ReadAll(io.LimitReader(stdin, api.MaxPayloadBytes+1))
	case file != "":
		b, err := input.File(stdin, file, api.MaxPayloadBytes)
		if err != nil {
			return nil, fmt.Errorf("read payload: %w", err)
		}
		return b, nil
	case len(a) > 0:
		return []byte(a[0]), nil
	}
	f, ok := stdin.(*os.File)
	if ok {
		if given, err := piped(ctx, f, stdinTimeout, stderr); err != nil || !given {
			return nil, err
		}
	}
	b, err := io.ReadAll(io.LimitReader(stdin, api.MaxPayloadBytes+1))
	if ok && len(b) > 0 && readBy(os.Getppid(), f) {
		fmt.Fprintln(stderr, sharedInput)
	}
	return b, err
}

func invokeAsync(
	ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, i client.Invocation, wait bool,
) error {
	id, err := c.InvokeAsync(ctx, i)
	if err != nil {
		return err
	}
	if !wait { // only the id, for id=$(rubato invoke ... --async)
		return showText(cmd, g.output, map[string]string{"id": id}, id+"\n")
	}
	for range tasks.Poll(ctx, 50*time.Millisecond) {
		s, err := c.Result(ctx, id)
		if err == nil && s.State != "pending" {
			return printState(ctx, cmd, g, c, s)
		}
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("wait for call %s: it may still be running (get the result later with rubato result "+
				"%[1]s): %w",
				id, err)
		}
	}
	// --timeout has expired, or an interrupt came.
	return fmt.Errorf("wait for call %s: it has not completed yet (get the result later with rubato result %[1]s): %w",
		id, ctx.Err())
}

// printState prints the state of a call. For a failed call it returns an error, in every output format.
func printState(ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, s client.State) error {
	w := cmd.OutOrStdout()
	var failure error
	if s.Code != api.CodeOK {
		failure = &client.Error{Code: s.Code, Message: s.Message, RequestID: s.ID, Detail: s.Result}
	}
	switch {
	case g.output == "json":
		if failure == nil && s.Large { // the gateway sends it separately; api.MaxPayloadBytes limits it
			var b bytes.Buffer
			if err := copyResult(ctx, c, &b, s.ID); err != nil {
				return err
			}
			setResult(&s, b.Bytes())
			s.Large = false
		}
		return errors.Join(writeJSON(w, s), failure)
	case s.State == "pending":
		return table(w, "ID\tSTATE", oneRow(s.ID, s.State))
	case failure != nil:
		return failure
	}
	return copyResult(ctx, c, w, s.ID) // print the exact bytes: the JSON inside a state is reformatted
}

// setResult puts a result into a state as the gateway does: unchanged if it is JSON, else in base64.
func setResult(s *client.State, b []byte) {
	if utf8.Valid(b) && json.Valid(b) {
		s.Result = b
	} else {
		s.ResultBase64 = b
	}
}

func copyResult(ctx context.Context, c *client.Client, w io.Writer, id string) error {
	body, err := c.RawResult(ctx, id)
	if err != nil {
		return fmt.Errorf("fetch result: %w", err)
	}
	defer body.Close()
	if _, err := io.Copy(w, body); err != nil {
		return fmt.Errorf("read result: %w", err)
	}
	return nil
}

func newResult(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "result ID", Short: "Show the result of an asynchronous call", Args: cobra.ExactArgs(1),
		Long: `Print the result of an asynchronous call, or "pending" if it has not completed.

With -o json, print id, state, code, message, timing and the result. A JSON result is in the field "result",
any other in "result_base64".

In every output format, the exit code is 3 if the function failed and 1 if the call failed for another reason.`,
		Example: "  rubato result 01k9...\n  rubato result 01k9... > out.bin\n  rubato result 01k9... -o json",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			s, err := c.Result(ctx, a[0])
			if err != nil {
				return err
			}
			return printState(ctx, cmd, g, c, s)
		}),
	}
}
