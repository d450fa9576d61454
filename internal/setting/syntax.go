package setting

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/duration"
)

// syntax is how users write a value. The errors of parse do not quote the text, which its callers do.
type syntax struct {
	name  string
	parse func(text string) (any, error)
}

// List is the Type of repeatable flags.
const List = "stringArray"

// syntaxOf returns the syntax for a row that names none.
func syntaxOf(t reflect.Type) syntax {
	asText := func(s string) (any, error) { return s, nil }
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return syntax{"duration", func(s string) (any, error) { return parseDuration(s) }}
	case t == reflect.TypeFor[[]string]():
		return syntax{List, asText}
	case t.Kind() == reflect.String:
		return syntax{"string", asText}
	case t.Kind() == reflect.Bool:
		return syntax{"bool", wanting("true or false", strconv.ParseBool)}
	case t.Kind() == reflect.Int:
		return syntax{"int", wanting("a whole number", parseInt)}
	case t.Kind() == reflect.Float64:
		return syntax{"float64", wanting("a number", func(s string) (float64, error) { return strconv.ParseFloat(s, 64) })}
	}
	panic(fmt.Sprintf("a setting of type %v needs a syntax", t))
}

func wanting[T any](want string, parse func(string) (T, error)) func(string) (any, error) {
	return func(s string) (any, error) {
		v, err := parse(s)
		if err != nil {
			return nil, errors.New("want " + want)
		}
		return v, nil
	}
}

// parseInt reads 010 as ten. It also takes 1_000 and 0x10, like other flags.
func parseInt(s string) (int64, error) {
	if n, err := strconv.ParseInt(strings.ReplaceAll(s, "_", ""), 10, 0); err == nil {
		return n, nil
	}
	return strconv.ParseInt(s, 0, 0)
}

func parseDuration(s string) (time.Duration, error) {
	d, err := duration.Parse(s)
	return d, errors.Unwrap(err)
}

var milliseconds = syntax{"duration", func(s string) (any, error) {
	d, err := parseDuration(s)
	return d.Milliseconds(), err
}}

var memoryRE = regexp.MustCompile(`(?i)^([0-9]{1,9})(?: ?([mg])i?b?)?$`)

var megabytes = syntax{"MB", func(s string) (any, error) { return ParseMB(s) }}

// ParseMB reads a number of MB, or 512Mi, 512MB and 1G, as other tools write them. As on AWS Lambda, 1 MB has
// 1024 * 1024 bytes.
func ParseMB(s string) (int, error) {
	found := memoryRE.FindStringSubmatch(s)
	if found == nil {
		return 0, errors.New("want a number of MB such as 256, or a size such as 256MB or 1GB")
	}
	n, err := strconv.Atoi(found[1])
	if strings.EqualFold(found[2], "g") {
		n *= 1024
	}
	return n, err
}

var limit = syntax{"N|none", func(s string) (any, error) {
	if s = strings.ToLower(strings.TrimSpace(s)); s == "none" || s == "unlimited" {
		return (*int)(nil), nil
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 0 || n > api.MaxMaxRunning {
		return nil, fmt.Errorf(`want a number from 0 (no call runs) to %d, or "none" for no limit`, api.MaxMaxRunning)
	}
	return &n, nil
}}
