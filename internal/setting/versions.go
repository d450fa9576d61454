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
