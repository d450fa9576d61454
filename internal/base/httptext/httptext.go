// Package httptext decodes queries and header values for HTTP events, and accepts what real clients send. Gateways and
// schedules call it. Its functions are pure, and return valid UTF-8.
package httptext

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// QueryValues decodes a query; nil if it has no pairs. Package url would drop those with a semicolon or a lone percent
// sign, as in real URLs.
func QueryValues(query string) (all map[string][]string) {
	for pair := range strings.SplitSeq(query, "&") {
		if pair != "" {
			if all == nil {
				all = map[string][]string{}
			}
			k, v, _ := strings.Cut(strings.ReplaceAll(pair, "+", " "), "=")
			k = Unescape(k)
			all[k] = append(all[k], Unescape(v))
		}
	}
	return all
}

// Query is QueryValues with the values of each name joined by commas.
func Query(query string) map[string]string {
	all := QueryValues(query)
	out := make(map[string]string, len(all))
	for k, values := range all {
		out[k] = strings.Join(values, ",")
	}
	return out
}

// Unescape decodes percent-encoding. A percent sign without two digits stays.
func Unescape(s string) string {
	if !strings.Contains(s, "%") {
		return UTF8(s)
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				b, i = append(b, byte(c)), i+2
				continue
			}
		}
		b = append(b, s[i])
	}
	return UTF8(string(b))
}

// UTF8 returns a header's value as UTF-8. Old clients send ISO 8859-1.
func UTF8(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	r := make([]rune, len(s))
	for i := range len(s) {
		r[i] = rune(s[i])
	}
	return string(r)
}
