package noded

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/api"
)

// maxEscapeGrowth is how many bytes one byte of a secret has at most after maxEscapeDepth encoders.
const maxEscapeGrowth = 16

// maskStream masks output that arrives in chunks. It holds back what the next chunk could turn into a secret.
//
// It returns valid UTF-8. Followers count bytes, and JSON would change the length of other text.
type maskStream struct {
	mask mask
	// lines also holds back a line until it is complete, or longer than api.MaxLogBytes.
	lines bool
	held  []byte
}

// write returns the masked text that later chunks cannot change.
func (s *maskStream) write(chunk []byte) string {
	before := len(s.held)
	s.held = append(s.held, chunk...)
	end := len(s.held)
	wholeLines := s.lines && end/api.MaxLogBytes == before/api.MaxLogBytes
	if i := bytes.LastIndexByte(chunk, '\n'); s.lines && i >= 0 {
		end, wholeLines = before+i+1, true
	} else if wholeLines {
		return ""
	}
	text, n := s.mask.prefix(string(s.held[:completeRunes(s.held[:end])]), wholeLines)
	s.held = s.held[:copy(s.held, s.held[n:])]
	return validText(text)
}

// flush returns the masked rest.
func (s *maskStream) flush() string {
	text := s.mask.text(string(s.held))
	s.held = nil
	return validText(text)
}

func validText(s string) string { return strings.ToValidUTF8(s, string(utf8.RuneError)) }

// completeRunes returns the length of b without an incomplete character at its end.
func completeRunes(b []byte) int {
	for i := max(0, len(b)-utf8.UTFMax+1); i < len(b); i++ {
		if !utf8.FullRune(b[i:]) {
			return i
		}
	}
	return len(b)
}

// prefix masks the first n bytes of s: as many as possible, so that no secret or escape continues after them.
func (m mask) prefix(s string, wholeLines bool) (text string, n int) {
	if m.blanker == nil {
		return s, len(s)
	}
	blanked := m.blank(s, maxEscapeDepth)
	for n = m.undecided(s, maxEscapeDepth); n > 0; n-- {
		last := s[n-1]
		if blanked[n-1] == last && last != '\\' && (last == '\n' || !wholeLines) && (n == len(s) || utf8.RuneStart(s[n])) {
			break
		}
	}
	if len(s)-n > 2*api.MaxLogBytes+maxEscapeGrowth*len(m.hidden[0]) { // nothing but secrets or backslashes
		n = len(s)
	}
	return replaceBlanks(s[:n], blanked[:n]), n
}

// undecided returns where the end of s starts to look like the beginning of a secret that was escaped at most depth
// times, or len(s).
func (m mask) undecided(s string, depth int) int {
	from := len(s)
	for _, secret := range m.hidden {
		for i := max(0, len(s)-len(secret)+1); i < from; i++ {
			if s[i] == secret[0] && strings.HasPrefix(secret, s[i:]) {
				from = i
			}
		}
	}
	if depth == 0 || !strings.Contains(s, `\`) {
		return from
	}
	plain, offsets := unescape(s)
	for i := max(0, len(plain)-2*unitEscapeLen); i < len(plain); i++ {
		rest := s[offsets[i]:]
		undecoded := plain[i] == '\\' && offsets[i+1] == offsets[i]+1
		if undecoded && len(rest) < 2*unitEscapeLen && !strings.Contains(rest, "\n") { // the escape may be incomplete
			plain = plain[:i]
		}
	}
	return min(from, offsets[m.undecided(plain, depth-1)])
}
