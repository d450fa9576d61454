package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

func newPut(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "put KEY FILE", Short: "Upload an input object", Args: cobra.ExactArgs(2),
		Long: `Upload FILE, or standard input if FILE is "-", as the object KEY. Objects are immutable:
uploading the same content again succeeds, and uploading different content fails.`,
		Example: "  rubato put books/moby.txt moby.txt\n  zcat log.gz | rubato put logs/1.txt -",
		RunE: func(cmd *cobra.Command, a []string) error {
			file, cleanup, err := regular(cmd.InOrStdin(), a[1])
			if err != nil {
				return err
			}
			defer cleanup()
			st, err := os.Stat(file)
			if err != nil {
				return fmt.Errorf("read file: %w", err)
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				bar := console.NewTransfer(cmd.ErrOrStderr(), "uploading "+a[0], st.Size())
				o, err := c.Put(ctx, a[0], st.Size(), func() (io.Reader, error) {
					f, err := os.Open(file)
					if err != nil {
						return nil, err
					}
					return bar.Reader(f), nil
				})
				bar.Done() // first, because the bar clears the terminal below it
				if err != nil {
					return err
				}
				return show(cmd, g.output, o, "KEY\tSIZE\tDIGEST", oneRow(o.Key, console.Size(o.Bytes), short(o.Digest)))
			})
		},
	}
}

// regular returns a file that has a known length and can be read again. It copies standard input and pipes to a
// temporary file.
func regular(stdin io.Reader, name string) (file string, cleanup func(), err error) {
	if name != input.Stdio {
		f, err := os.Open(name)
		if err != nil {
			return "", nil, fmt.Errorf("read file: %w", err)
		}
		defer func() { _ = f.Close() }()
		if st, err := f.Stat(); err != nil || st.Mode().IsRegular() {
			return name, func() {}, err
		} else if st.IsDir() {
			return "", nil, usage("%s is a directory, not a file", name)
		}
		stdin = f
	}
	if file, err = spool(stdin); err != nil {
		return "", nil, err
	}
	return file, func() { _ = os.Remove(file) }, nil
}

func spool(r io.Reader) (name string, err error) {
	f, err := os.CreateTemp("", "rubato-put-*")
	if err != nil {
		return "", fmt.Errorf("copy standard input: %w", err)
	}
	_, err = io.Copy(f, r)
	if err = errors.Join(err, f.Close()); err != nil {
		return "", errors.Join(fmt.Errorf("copy standard input: %w", err), os.Remove(f.Name()))
	}
	return f.Name(), nil
}

func newGet(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "get KEY [FILE]", Short: "Download an input object", Args: cobra.RangeArgs(1, 2),
		Long:    `Download the object KEY to FILE, or to standard output if FILE is omitted or "-".`,
		Example: "  rubato get books/moby.txt > moby.txt",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) (err error) {
			body, n, err := c.Get(ctx, a[0])
			if err != nil {
				return err
			}
			defer body.Close()
			w := cmd.OutOrStdout()
			if len(a) == 2 && a[1] != input.Stdio {
				f, cerr := os.Create(a[1])
				if cerr != nil {
					return cerr
				}
				defer func() { err = errors.Join(err, f.Close()) }()
				w = f
			}
			shown := n
			if console.IsTerminal(w) { // no bar, because it would clear the content
				shown = 0
			}
			bar := console.NewTransfer(cmd.ErrOrStderr(), "downloading "+a[0], shown)
			defer bar.Done()
			got, err := io.Copy(w, bar.Reader(body))
			if err == nil && n >= 0 && got != n {
				err = fmt.Errorf("object %s: received only %d of %d bytes", a[0], got, n)
			}
			return err
		}),
	}
}

// maxPage limits the objects in one response of a gateway.
const maxPage = 10_000

// listObjects lists objects whose keys come after the key after. It returns at most limit objects; 0 means all. If
// there are more, next is the last key of the list.
func listObjects(
	ctx context.Context, c *client.Client, prefix, after string, limit int,
) (objs []client.Object, next string, err error) {
	objs = []client.Object{}
	for next = after; ; {
		pageSize := maxPage
		if limit > 0 {
			pageSize = min(pageSize, limit-len(objs))
		}
		q := url.Values{"prefix": {prefix}, "after": {next}, "limit": {strconv.Itoa(pageSize)}}
		var page objectPage
		if err := c.Look(ctx, "objects?"+q.Encode(), &page); err != nil {
			return nil, "", err
		}
		objs, next = append(objs, page.Objects...), page.Next
		if next == "" || len(objs) == limit {
			return objs, next, nil
		}
	}
}

// objectPage is a gateway's response to a list request.
type objectPage struct {
	Objects []client.Object
	Next    string
}

func newObjects(g *globals) *cobra.Command {
	limit, after := 1000, ""
	cmd := &cobra.Command{
		Use: "objects [PREFIX]", Short: "List input objects", Args: cobra.MaximumNArgs(1),
		Example: "  rubato objects books/\n  rubato objects --limit 0 -o json",
		RunE: func(cmd *cobra.Command, a []string) error {
			if limit < 0 {
				return usage("--limit %d: want 0 or more", limit)
			}
			prefix := append(a, "")[0]
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				objs, next, err := listObjects(ctx, c, prefix, after, limit)
				if err != nil {
					return err
				}
				err = show(cmd, g.output, objs, "KEY\tSIZE\tDIGEST", func(row func(...any)) {
					for _, o := range objs {
						row(o.Key, console.Size(o.Bytes), short(o.Digest))
					}
				})
				if err == nil && next != "" {
					fmt.Fprintf(cmd.ErrOrStderr(),
						"more objects exist: use --after %s to continue, or --limit 0 to list all\n",
						next)
				}
				return err
			})
		},
	}
	cmd.Flags().IntVar(&limit, "limit", limit, "maximum number of objects to list (0: all)")
	cmd.Flags().StringVar(&after, "after", after, "list only keys that sort after this one")
	return cmd
}

func newRemove(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "rm KEY", Short: "Delete an input object", Args: cobra.ExactArgs(1), Example: "  rubato rm books/moby.txt",
		Long: `Delete an input object. The command also succeeds if the object does not exist. To delete a
function, use "rubato delete".`,
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			if same, _, err := listObjects(ctx, c, a[0], "", 1); err == nil && (len(same) == 0 || same[0].Key != a[0]) {
				fmt.Fprintf(cmd.ErrOrStderr(),
					"object %s does not exist (to delete a function, use rubato delete)\n", a[0])
			}
			return c.Remove(ctx, a[0])
		}),
	}
}
