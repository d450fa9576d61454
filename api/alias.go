package api

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Alias names one published version of a function, two that share its calls, or always the newest version.
type Alias struct {
	Name string `msgpack:"n" json:"name"`
	// Version is 0 for the newest version, whether it is published or not.
	Version uint64 `msgpack:"v" json:"version"`
	// Other is the second version, which gets OtherPermille thousandths of the calls; 0 means that there is none.
	Other         uint64 `msgpack:"o,omitempty" json:"other,omitempty"`
	OtherPermille int    `msgpack:"w,omitempty" json:"other_permille,omitempty"`
	// Description is the owner's.
	Description string `msgpack:"d,omitempty" json:"description,omitempty"`
	// Sticky gives all calls with one affinity key the same version.
	Sticky bool `msgpack:"s,omitempty" json:"sticky,omitempty"`
}

// Published is what a function has beside its newest version: the versions that are kept, aliases and controls.
type Published struct {
	// Versions are in order. The newest version of the function is among them only if it is published.
	Versions []Function `msgpack:"v,omitempty" json:"versions,omitempty"`
	Aliases  []Alias    `msgpack:"a,omitempty" json:"aliases,omitempty"` // in order of name
	Controls Controls   `msgpack:"c,omitempty" json:"controls,omitzero"`
	// Rollout is nil unless one is in progress.
	Rollout *ZoneRollout `msgpack:"r,omitempty" json:"rollout,omitempty"`
}

// Choose returns the version that a qualifier means: a number or an alias. 0 is the newest version. draw is a random
// number from 0 to MaxPermille-1. It decides between the two versions of an alias.
func (p *Published) Choose(qualifier string, draw int) (version uint64, ok bool) {
	number, isNumber := ParseVersion(qualifier)
	if isNumber {
		return number, p.Has(number)
	}
	for i := range p.Aliases {
		if p.Aliases[i].Name == qualifier {
			return p.Aliases[i].pick(draw), true
		}
	}
	return 0, false
}

// Draw returns the call's draw for Choose. A retry with the same idempotency key has the same one.
func (i *Invocation) Draw() int { return drawOf(cmp.Or(i.IdemKey, i.ID)) }

// Draw is Invocation.Draw, except that a sticky alias draws by the affinity key if the call has one.
func (p *Published) Draw(inv *Invocation) int {
	sticky := slices.ContainsFunc(p.Aliases, func(a Alias) bool { return a.Sticky && a.Name == inv.Qualifier })
	if sticky && inv.Affinity != "" {
		return drawOf(inv.Affinity)
	}
	return inv.Draw()
}

func drawOf(key string) int {
	sum := sha256.Sum256([]byte(key))
	return int(binary.BigEndian.Uint32(sum[:]) % MaxPermille)
}

// Empty reports whether there is nothing to keep.
func (p *Published) Empty() bool {
	return len(p.Versions)+len(p.Aliases) == 0 && p.Controls == Controls{} && p.Rollout == nil
}

// Has reports whether a version is published.
func (p *Published) Has(version uint64) bool {
	return slices.ContainsFunc(p.Versions, func(f Function) bool { return f.Version == version })
}

var functionRE = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?$`)

// CheckFunction reports whether s can name a function. Unlike other names, it may have capitals, as in AWS Lambda.
func CheckFunction(s string) error {
	if len(s) > MaxNameLen || !functionRE.MatchString(s) {
		return fmt.Errorf("%w: function %q: want 1-%d letters, digits, '-' and '_', beginning and ending with a "+
			"letter or digit", ErrInvalid, clip(s), MaxNameLen)
	}
	return nil
}

// CheckAlias reports whether s can name an alias. A number cannot, because it means a version.
func CheckAlias(s string) error {
	if _, isVersion := ParseVersion(s); isVersion || len(s) > MaxNameLen || !functionRE.MatchString(s) {
		return fmt.Errorf("%w: alias %q: want 1-%d letters, digits, '-' and '_', beginning and ending with a letter "+
			"or digit, and not only digits", ErrInvalid, clip(s), MaxNameLen)
	}
	return nil
}

// ParseVersion reads a qualifier that is a version number. Others are aliases. A number that is too large is one, too,
// but no version has it.
func ParseVersion(qualifier string) (version uint64, ok bool) {
	if qualifier == "" || strings.Trim(qualifier, "0123456789") != "" {
		return 0, false
	}
	version, _ = strconv.ParseUint(qualifier, 10, 64) // out of range: the largest number
	return version, true
}

// Validate reports all errors at once.
func (a *Alias) Validate() error {
	if err := CheckAlias(a.Name); err != nil {
		return err
	}
	if a.Other == 0 && a.OtherPermille != 0 || a.Other != 0 && (a.Version == 0 || a.Other == a.Version ||
		a.OtherPermille < 1 || a.OtherPermille >= MaxPermille) {
		return fmt.Errorf("%w: alias %s: want one version, or the numbers of two different ones, where the second one "+
			"gets 1-%d thousandths of the calls", ErrInvalid, a.Name, MaxPermille-1)
	}
	if len(a.Description) > maxText {
		return fmt.Errorf("%w: alias %s: description of %d bytes: want at most %d",
			ErrInvalid, a.Name, len(a.Description), maxText)
	}
	return nil
}

// Uses reports whether calls of the alias can run this version.
func (a *Alias) Uses(version uint64) bool { return a.Version == version || a.Other == version }

func (a *Alias) pick(draw int) uint64 {
	if a.Other != 0 && draw < a.OtherPermille {
		return a.Other
	}
	return a.Version
}
