// Package randomzones judges the scheduling rule on workloads that nobody chose. It has only tests: they draw plausible
// zones from seeds, simulate each under Rubato and its rivals, and report where Rubato loses. `make random-zones` runs
// them, and docs/evidence/random-zones.md has the method. With INCIDENTS=1, they report which zones do not recover
// from an incident instead. `make random-fleets` does the same for placement between zones.
// All times are virtual.
package randomzones
