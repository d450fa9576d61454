// Package input reads what users name on a command line or in app.yaml: files, standard input, variables and payloads.
// Commands and the packages that deploy for them call it. Its functions are safe for concurrent use.
package input

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/daemons/cmdline"
)

// Stdio is the file name for standard input or standard output. "./-" names a file.
const Stdio = "-"

// MaxTextBytes limits files of variables, certificates and results. A larger one was named by mistake.
const MaxTextBytes = 64 << 20

// Usage returns an error that makes the command exit with 2.
func Usage(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{cmdline.ErrUsage}, args...)...)
}

// Message returns the text of an error without the name of its kind, if that is wrong usage or an invalid value.
func Message(err error) string {
	return strings.TrimPrefix(strings.TrimPrefix(err.Error(), cmdline.ErrUsage.Error()+": "), api.ErrInvalid.Error()+": ")
}

// File reads a file, or stdin if name is Stdio. It fails if there are more than limit bytes.
func File(stdin io.Reader, name string, limit int64) ([]byte, error) {
	if name == Stdio {
		return pack.ReadAll(stdin, "standard input", limit)
	}
	return pack.ReadFile(name, limit)
}

// Payload returns that of a schedule: the text, or the content of the file.
func Payload(stdin io.Reader, text, file string) (string, error) {
	if file != "" {
		if text != "" {
			return "", Usage("both --payload and --payload-file are set: use only one")
		}
		b, err := File(stdin, file, api.MaxSchedulePayload)
		if err != nil {
			return "", fmt.Errorf("read payload: %w", err)
		}
		text = string(bom.Decode(b))
	}
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return "", Usage("the payload is binary: want text")
	}
	return text, nil
}
