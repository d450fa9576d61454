// Package duration parses the durations that users write in flags, settings, files and schedules. Their syntax is that
// of time.ParseDuration, with optional leading days of 24 hours: 14d, 1.5d, 1d12h. Its functions are safe for
// concurrent use.
package duration

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

var errSyntax = errors.New("want a duration with a unit, such as 500ms, 30s, 5m, 1h30m or 14d")

var daysRE = regexp.MustCompile(`^[+-]?[\d.]+d($|[\d.])`)

// Parse reads a duration.
func Parse(s string) (time.Duration, error) {
	d, ok := parse(s)
	if !ok {
		return 0, fmt.Errorf("invalid duration %.40q: %w", s, errSyntax)
	}
	return d, nil
}

func parse(s string) (time.Duration, bool) {
	days, rest, found := strings.Cut(s, "d")
	if !found {
		d, err := time.ParseDuration(s)
		return d, err == nil
	}
	if !daysRE.MatchString(s) {
		return 0, false
	}
	hours, err := time.ParseDuration(days + "h") // a 24th of the days
	tail, tailErr := time.ParseDuration("0s" + rest)
	switch {
	case err != nil, tailErr != nil, hours.Abs() > (math.MaxInt64-tail)/24:
		return 0, false
	case days[0] == '-':
		return 24*hours - tail, true
	}
	return 24*hours + tail, true
}

// Value is pflag.Value.
type Value interface {
	String() string
	Set(s string) error
	Type() string
}

// Flag wraps the value of one of pflag's duration flags, so that it accepts what Parse does.
type Flag struct{ Value }

// Set implements Value. Its error does not quote s, because pflag does.
func (f Flag) Set(s string) error {
	d, ok := parse(s)
	if !ok {
		return errSyntax
	}
	return f.Value.Set(d.String())
}
