package api

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// IsZonePattern reports whether a text stands for many zones, like "shop-de-*". Each "*" matches any characters.
func IsZonePattern(text string) bool { return strings.Contains(text, "*") }

// CheckZonePattern accepts the name of a zone, or a pattern.
func CheckZonePattern(text string) error {
	err := CheckName("zone", strings.ReplaceAll(text, "*", "x"))
	if err != nil && IsZonePattern(text) {
		return fmt.Errorf("%w: pattern %q: want the name of a zone, with * for any characters", ErrInvalid, clip(text))
	}
	return err
}

// MatchZone reports whether a name or a pattern covers a zone.
func MatchZone(pattern, zone string) bool {
	matches, _ := path.Match(pattern, zone) // a malformed pattern matches nothing
	return matches
}

// ZoneAllowed reports whether a list of names and patterns covers a zone. An empty list allows all.
func ZoneAllowed(allowed []string, zone string) bool {
	return len(allowed) == 0 || slices.ContainsFunc(allowed, func(pattern string) bool { return MatchZone(pattern, zone) })
}

// HasZonePattern reports whether Sites has a pattern. Each call then runs only in the zone where it has arrived.
func (e *Extras) HasZonePattern() bool { return slices.ContainsFunc(e.Sites, IsZonePattern) }

// UnmatchedPin is the pin of a function in a zone that its patterns do not match, since an empty one would allow all
// zones.
const UnmatchedPin = "the-zones-of-a-pattern"

// InZone returns the function as one zone runs it: a pattern becomes a pin to that zone, or to UnmatchedPin.
func (f *Function) InZone(zone string) Function {
	local := *f
	switch {
	case !f.HasZonePattern():
	case ZoneAllowed(f.Sites, zone):
		local.Sites = []string{zone}
	default:
		local.Sites = []string{UnmatchedPin}
	}
	return local
}
