package noded

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	masked = "***"
	// Shorter values, and shorter lines of a value, are not masked: they would match ordinary output.
	minMaskedValue, minMaskedLine = 4, 16
	// maxEscapeDepth is how often a value may have been escaped and still be masked. A JSON text in the repr of a
	// Python exception in an error document has three levels.
	maxEscapeDepth = 3
)

// mask hides the values of a sandbox's secrets in its output. The zero value hides nothing.
//
// Each encoder escapes other characters, and encoders nest. So the mask unescapes the output, and does not try to list
// the escaped forms of a value.
type mask struct {
	blanker *strings.Replacer // overwrites each secret with as many NUL bytes, which no secret contains
	hidden  []string          // longest first
}

// newMask hides each value as a whole, and line by line.
func newMask(values map[string]string) mask {
	var hidden []string
	for _, value := range values {
		if value = strings.TrimSpace(value); len(value) < minMaskedValue {
			continue
		}
		hidden = append(hidden, value, latin1(value))
		for line := range strings.Lines(value) {
			if line = strings.TrimSpace(line); len(line) >= minMaskedLine {
				hidden = append(hidden, line, latin1(line))
			}
		}
	}
	if len(hidden) == 0 {
		return mask{}
	}
	// The first match counts, and one value may begin with another.
	slices.SortFunc(hidden, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	blank := strings.Repeat("\x00", len(hidden[0]))
	var pairs []string
	for _, s := range hidden {
		pairs = append(pairs, s, blank[:len(s)])
	}
	return mask{strings.NewReplacer(pairs...), hidden}
}

// latin1 turns each byte into a character. unescape returns this form for a value that was escaped byte by byte, like
// Python's b'gr\xc3\xbcn'.
func latin1(s string) string {
	runes := make([]rune, len(s))
	for i := range runes {
		runes[i] = rune(s[i])
	}
	return string(runes)
}

func (m mask) text(s string) string {
	if m.blanker == nil {
		return s
	}
	return replaceBlanks(s, m.blank(s, maxEscapeDepth))
}

// replaceBlanks masks the parts of s that differ in blanked.
func replaceBlanks(s, blanked string) string {
	if blanked == s {
		return s
	}
	var out strings.Builder
	for i := range len(s) {
		if blanked[i] == s[i] {
			out.WriteByte(s[i])
		} else if i == 0 || blanked[i-1] == s[i-1] {
			out.WriteString(masked)
		}
	}
	return out.String()
}

// blank returns s with NUL for each byte of a secret that was escaped at most depth times.
func (m mask) blank(s string, depth int) string {
	blanked := m.blanker.Replace(s)
	if depth == 0 || !strings.Contains(s, `\`) {
		return blanked
	}
	plain, offsets := unescape(s)
	inner, out := m.blank(plain, depth-1), []byte(blanked)
	for i := range len(plain) {
		if inner[i] != plain[i] {
			clear(out[offsets[i]:offsets[i+1]])
		}
	}
	return string(out)
}

// unescape decodes one level of backslash escapes. Byte i of plain comes from s[offsets[i]:offsets[i+1]]; of a decoded
// character, the last byte has the whole escape.
func unescape(s string) (plain string, offsets []int) {
	out, offsets := make([]byte, 0, len(s)), make([]int, 0, len(s)+1)
	for i := 0; i < len(s); {
		r, size := decodeEscape(s[i:])
		if size > 0 {
			out = utf8.AppendRune(out, r)
		} else {
			out, size = append(out, s[i]), 1
		}
		for len(offsets) < len(out) {
			offsets = append(offsets, i)
		}
		i += size
	}
	return string(out), append(offsets, len(s))
}

// decodeEscape returns the character and the length of the escape of JSON, Python, JavaScript or Go that s begins with.
// The length is 0 if there is none.
func decodeEscape(s string) (r rune, size int) {
	if len(s) < 2 || s[0] != '\\' {
		return 0, 0
	}
	if strings.IndexByte("\"'`/", s[1]) >= 0 {
		return rune(s[1]), 2
	}
	if high := utf16Unit(s); utf16.IsSurrogate(high) {
		if r = utf16.DecodeRune(high, utf16Unit(s[unitEscapeLen:])); r != utf8.RuneError {
			return r, 2 * unitEscapeLen
		}
	}
	r, _, rest, err := strconv.UnquoteChar(s, 0)
	if err != nil {
		return 0, 0
	}
	return r, len(s) - len(rest)
}

const unitEscapeLen = len(`\uXXXX`)

// utf16Unit returns the value of the \uXXXX that s begins with, or 0.
func utf16Unit(s string) rune {
	if len(s) < unitEscapeLen || !strings.HasPrefix(s, `\u`) {
		return 0
	}
	unit, _ := strconv.ParseUint(s[2:unitEscapeLen], 16, 16) // 0 if these are not hex digits
	return rune(unit)
}

// document masks a function's error document. If it was JSON, it still is.
func (m mask) document(b []byte) []byte {
	if m.blanker == nil || b == nil {
		return b
	}
	out := []byte(m.text(string(b)))
	if json.Valid(b) && !json.Valid(out) {
		out, _ = json.Marshal(map[string]string{"errorMessage": string(out)}) // cannot fail for strings
	}
	return out
}
