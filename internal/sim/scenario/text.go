package scenario

import (
	"bufio"
	"compress/gzip"
	"io"
	"strings"
)

// gunzip decompresses r if it is gzipped.
func gunzip(r io.Reader) (io.Reader, error) {
	br := bufio.NewReaderSize(r, 1<<16)
	if magic, err := br.Peek(2); err == nil && magic[0] == 0x1f && magic[1] == 0x8b {
		return gzip.NewReader(br)
	}
	return br, nil
}

// separator finds the column separator of a header: a comma, a semicolon or a tab. Semicolons are common where the
// comma is the decimal separator. separator skips lines like "sep=;" from spreadsheets, and returns their number in
// above.
func separator(r *bufio.Reader) (comma rune, above int) {
	begin, _ := r.Peek(r.Size())
	head, _, _ := strings.Cut(string(begin), "\n")
	if sep, ok := strings.CutPrefix(strings.TrimRight(head, "\r"), "sep="); ok && len(sep) == 1 &&
		strings.Contains(",;\t|", sep) {
		_, _ = r.Discard(min(len(head)+1, len(begin))) // cannot fail after Peek
		return rune(sep[0]), 1
	}
	for _, c := range ",;\t" {
		if strings.ContainsRune(head, c) {
			return c, 0
		}
	}
	return ',', 0
}
