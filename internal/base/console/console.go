// Package console has the command line's output helpers: safe output to terminals, progress bars, and the formats of
// sizes and wrapped text. Files and pipes get neither escapes nor bars.
package console

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/mattn/go-isatty"
)

// screen writes to a terminal. It escapes control characters, like \x1b, because the terminal would interpret them: a
// function prints what its callers send, and that could hide lines or rewrite the screen. Progress bars use the
// terminal itself.
type screen struct {
	tty *os.File

	mu   sync.Mutex
	held []byte // the tail of the last write, if its meaning depends on the next one
}

var _ io.Writer = (*screen)(nil)

// Escape returns a writer that escapes control characters if w is a terminal, and otherwise w, so that files and pipes
// get every byte as it is. Call end after the last write.
func Escape(w io.Writer) (out io.Writer, end func()) {
	tty := Terminal(w)
	if tty == nil {
		return w, func() {}
	}
	s := &screen{tty: tty}
	return s, s.end
}

func (s *screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, rest := escapeControls(append(s.held, p...), true)
	s.held = rest
	if _, err := s.tty.Write(text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// end flushes the held bytes.
func (s *screen) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, _ := escapeControls(s.held, false)
	s.held = nil
	_, _ = s.tty.Write(text) // the program exits, so an error cannot be reported
}

// escapeControls returns b with its control characters escaped. Newline, tab, and \r before a newline stay. If more
// follows, rest is the tail of b that may belong to it: a part of a character, or \r.
func escapeControls(b []byte, more bool) (text, rest []byte) {
	for len(b) > 0 {
		if more && (!utf8.FullRune(b) || string(b) == "\r") {
			return text, b
		}
		r, n := utf8.DecodeRune(b)
		if r == utf8.RuneError && n == 1 {
			r = rune(b[0]) // not UTF-8, but some terminals interpret the bytes 0x80 to 0x9f, too
		}
		if unicode.IsControl(r) && r != '\n' && r != '\t' && !bytes.HasPrefix(b, []byte("\r\n")) {
			text = fmt.Appendf(text, `\x%02x`, r)
		} else {
			text = append(text, b[:n]...)
		}
		b = b[n:]
	}
	return text, nil
}

// OneLine replaces the control characters in a text from elsewhere, so that it cannot forge lines of output.
func OneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
}

// Terminal returns the terminal that w writes to, or nil if it is none. Write only the program's own text to it.
func Terminal(w io.Writer) *os.File {
	switch f := w.(type) {
	case *screen:
		return f.tty
	case *os.File:
		if isatty.IsTerminal(f.Fd()) { // do not test for a character device only: /dev/null is one
			return f
		}
	}
	return nil
}

// IsTerminal reports whether w writes to a terminal.
func IsTerminal(w io.Writer) bool { return Terminal(w) != nil }

// Width returns the width of the terminal behind w, or 0 if w is not a terminal or its width is unknown.
func Width(w io.Writer) int {
	f := Terminal(w)
	if f == nil {
		return 0
	}
	n, err := columns(f)
	if err != nil || n == 0 {
		return 0
	}
	return max(n, MinWidth)
}
