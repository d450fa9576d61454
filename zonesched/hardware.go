package zonesched

import (
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hwclass"
)

// hardwareClasses has the numbers of the zone's hardware classes, by name. Beyond api.HardwareClasses names, classes
// share numbers.
type hardwareClasses map[string]uint8

// number returns the hash of a class's name, or the next free number if another class has that one. Otherwise a slow
// node could pass for a fast one.
//
// Classes choose in order of name, so that all schedulers of the zone agree. Derived names choose last: when an upgrade
// gives a node its first class, it must not take over the number, and thus the stored speed, of an operator's class.
func (h hardwareClasses) number(name string) uint8 {
	if class, ok := h[name]; ok {
		return class
	}
	if len(h) == api.HardwareClasses {
		return api.HardwareClass(name)
	}
	h[name] = 0
	var named, derived []string
	for _, k := range sortedKeys(h) {
		if hwclass.IsDerived(k) {
			derived = append(derived, k)
		} else {
			named = append(named, k)
		}
	}
	var taken [api.HardwareClasses + 1]bool
	for _, k := range slices.Concat(named, derived) {
		class := api.HardwareClass(k)
		for taken[class] {
			class = class%api.HardwareClasses + 1
		}
		h[k] = class
		taken[class] = true
	}
	return h[name]
}
