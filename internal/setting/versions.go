package setting

import "github.com/rubato-faas/rubato/api"

// KnownHeader is the header in which a deployment states which settings its sender knows: all up to this version of
// the log.
const KnownHeader = "X-Settings-Version"

// Newest returns the log version of the newest setting.
func Newest() (version int) {
	for _, s := range Versioned {
		version = max(version, s.Log)
	}
	return version
}

// LogVersion returns the oldest version of the log that has all settings of f.
func LogVersion(f *api.Function) int {
	version := 1
	for _, s := range Versioned {
		if s.Log > version && s.in(f) {
			version = s.Log
		}
	}
	return version
}

// Newer returns a version with only those settings of f that are newer than a version of the log.
func Newer(f *api.Function, known int) (newer api.Function) {
	for _, s := range Versioned {
		if s.Log > known {
			s.copy(&newer, f)
		}
	}
	return newer.Clone()
}

// DropUnfit removes those of the kept settings from f that its runtime does not support.
func DropUnfit(f, kept *api.Function) {
	for _, s := range Versioned {
		if s.Fits != nil && s.in(kept) && !s.Fits(f) {
			s.Clear(f, nil)
		}
	}
}

// Removed returns the JSON names of the settings from this version of the log on that previous has, and f lacks.
func Removed(previous, f *api.Function, from int) (names []string) {
	for _, s := range Versioned {
		if s.Log >= from && s.in(previous) && !s.in(f) {
			names = append(names, s.JSON)
		}
	}
	return names
}
