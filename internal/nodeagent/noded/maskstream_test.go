package noded

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
)

// inChunks returns what a stream makes of text, before and at its flush.
func inChunks(s maskStream, text string, size int) (streamed, rest string) {
	var out strings.Builder
	for chunk := range slices.Chunk([]byte(text), size) {
		out.WriteString(s.write(chunk))
	}
	return out.String(), s.flush()
}

func TestMaskStreamHoldsBackOnlyWhatItMust(t *testing.T) {
	t.Parallel()
	m := newMask(map[string]string{"a": "password", "pem": "BEGIN\nab\ncd\nEND"})
	for _, c := range []struct {
		lines                bool
		text, streamed, rest string
	}{
		{true, "one password\ntwo", "one ***\n", "two"},
		{true, "x\nkey: BEGIN\nab\n", "x\n", "key: BEGIN\nab\n"},
		{true, "key: BEGIN\nab\ncd\nEND\n", "key: ***\n", ""},
		{true, "BEGIN\nother\n", "BEGIN\nother\n", ""},
		{true, "C:\\dir\\\n\xff\n", "C:\\dir\\\n\uFFFD\n", ""},
		{false, "grün pass", "grün ", "pass"},
		{false, `x "BEGIN\na\u00`, `x "`, `BEGIN\na\u00`},
	} {
		for size := 1; size <= len(c.text); size++ {
			if streamed, rest := inChunks(maskStream{mask: m, lines: c.lines}, c.text, size); streamed != c.streamed ||
				rest != c.rest {
				t.Errorf("%q in chunks of %d: got %q and then %q", c.text, size, streamed, rest)
			}
		}
	}
}

func TestMaskStreamSplitsLongLinesBetweenSecrets(t *testing.T) {
	t.Parallel()
	m := newMask(map[string]string{"a": "grün-horse", "b": "aaaa"})
	for unit, want := range map[string]string{`gr\u00fcn-horse€`: "***€", "grün-horse,": "***,", `\`: `\`} {
		const n = 4 * api.MaxLogBytes
		streamed, rest := inChunks(maskStream{mask: m, lines: true}, strings.Repeat(unit, n), 4099)
		if streamed+rest != strings.Repeat(want, n) || len(rest) > 3*api.MaxLogBytes {
			t.Errorf("%s: got %d bytes and then %d, want %d", unit, len(streamed), len(rest), n*len(want))
		}
	}
}

// Chunks make no difference to what stays visible.
func FuzzMaskStream(f *testing.F) {
	for choice := range uint8(64) {
		f.Add("grün<\"\\😀\nx\n", "BEGIN \\ud83d\\u12 \\\n\\", choice, choice%3, choice%2 == 0)
	}
	f.Fuzz(func(t *testing.T, value, other string, choice, size uint8, lines bool) {
		secret := "BEGIN" + value + "END"
		if !utf8.ValidString(secret+other) || strings.Contains(secret, "\x00") {
			return
		}
		m, form := newMask(map[string]string{"s": secret}), secret
		inJSON := func(s string) string { b, _ := json.Marshal(s); return string(b) }
		for range maxEscapeDepth {
			form = []func(string) string{inJSON, strconv.Quote, strconv.QuoteToASCII, strings.Clone}[choice%4](form)
			choice /= 4
		}
		text := other + " " + form + "\n" + other + " " + form
		streamed, rest := inChunks(maskStream{mask: m, lines: lines}, text, int(size)+1)
		if want := m.text(text); streamed+rest != want {
			t.Fatalf("%q became %q, want %q", text, streamed+rest, want)
		}
	})
}
