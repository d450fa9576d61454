package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// maxSecretInput limits what is read for a secret. It is larger than any valid value, also in UTF-16 with CRLF.
const maxSecretInput = 1 << 20

// readSecret reads the value of the secret name from a file, standard input or a prompt.
func readSecret(cmd *cobra.Command, name, file string, raw bool) (value string, err error) {
	var b []byte
	if tty, ok := cmd.InOrStdin().(*os.File); ok && file == input.Stdio && console.IsTerminal(tty) {
		b, err = promptSecret(cmd.Context(), tty, cmd.ErrOrStderr(), name)
	} else if b, err = input.File(cmd.InOrStdin(), file, maxSecretInput); errors.Is(err, api.ErrTooLarge) {
		err = usage("the secret's value has more than %d bytes", api.MaxSecretBytes)
	}
	if err != nil {
		return "", err
	}
	if value = string(b); !raw {
		value = cleanSecret(b)
	}
	return value, asUsage(api.CheckSecretValue(value))
}

// cleanSecret removes what editors and shells add to a text.
func cleanSecret(b []byte) string {
	text := bom.Decode(b)
	if bytes.ContainsRune(text, utf8.RuneError) { // what a decoder has replaced would be a wrong secret
		text = bytes.TrimPrefix(b, []byte("\ufeff"))
	}
	return strings.TrimSuffix(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
}

const (
	// promptTimeout is how long a prompt waits for a value.
	promptTimeout = 10 * time.Minute
	// pasteInterval is the time within which the next line of a pasted text arrives.
	pasteInterval = 100 * time.Millisecond
)

// promptSecret reads one line from a terminal, without its echo and its newline.
func promptSecret(ctx context.Context, tty *os.File, stderr io.Writer, name string) (line []byte, err error) {
	restore, err := console.HideInput(tty)
	if err != nil {
		return nil, err
	}
	defer func() {
		fmt.Fprintln(stderr)
		err = errors.Join(err, restore())
	}()
	fmt.Fprintf(stderr, "Value of %s (not shown): ", name)
	if typed, err := readable(ctx, tty, promptTimeout); err != nil {
		return nil, err
	} else if !typed {
		return nil, fmt.Errorf("no value within %v", promptTimeout)
	}
	line = make([]byte, console.MaxTypedLine+1)
	n, err := tty.Read(line)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	line = bytes.TrimRight(line[:n], "\r\n")
	more, err := readable(ctx, tty, pasteInterval)
	if more || len(line) >= console.MaxTypedLine {
		return nil, usage("the prompt takes one line of less than %d bytes: use --file", console.MaxTypedLine)
	}
	return line, err
}
