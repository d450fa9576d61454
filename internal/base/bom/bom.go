// Package bom turns the bytes of users' files into UTF-8, by their byte order mark if they have one: PowerShell writes
// UTF-16, and Notepad a mark before UTF-8. It detects nothing else, so a caller's parser rejects what remains. It is
// safe for concurrent use.
package bom

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text without its mark. Invalid UTF-16 becomes U+FFFD.
func Decode(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // these decoders return no errors
	return text
}

// NewReader is Decode for a stream.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}
