package natsbroker

import (
	"strings"
	"unicode"
)

// checkSubjects rejects what is no subject, and subjects that overlap: servers differ in which of those they accept.
func checkSubjects(subjects []string) error {
	for i, subject := range subjects {
		tokens := strings.Split(subject, ".")
		for j, token := range tokens {
			if token == "" || token == ">" && j < len(tokens)-1 || strings.ContainsFunc(token, unicode.IsSpace) {
				return invalid("topic %q: want a NATS subject such as orders.new, orders.* or orders.>", subject)
			}
		}
		for _, other := range subjects[:i] {
			if overlap(other, subject) {
				return invalid("topics %q and %q overlap: a NATS subject may match only one", other, subject)
			}
		}
	}
	return nil
}

// overlap reports whether some subject matches both filters.
func overlap(a, b string) bool {
	as, bs := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(as), len(bs)) {
		if as[i] == ">" || bs[i] == ">" {
			return true
		}
		if as[i] != bs[i] && as[i] != "*" && bs[i] != "*" {
			return false
		}
	}
	return len(as) == len(bs)
}
