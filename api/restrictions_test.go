package api

import (
	"errors"
	"strings"
	"testing"
)

func TestRestrictionsForbid(t *testing.T) {
	functions := map[string]Function{
		"":              {Tenant: "b", Runtime: RuntimeProcess},
		"tenants":       {Tenant: "x", Runtime: RuntimeProcess},
		"wasm":          {Tenant: "b", Runtime: RuntimeWasm},
		"host_network":  {Tenant: "b", Runtime: RuntimeProcess, Extras: Extras{Network: NetworkHost}},
		"accelerators":  {Tenant: "b", Runtime: RuntimeProcess, Needs: Labels{Accelerator: "gpu"}},
		"min_isolation": {Tenant: "b", Runtime: RuntimeProcess, Extras: Extras{Package: PackageImage}},
	}
	for setting, r := range map[string]*Restrictions{
		"none":          nil,
		"closed":        {ClosedRanges: PrivateRanges(), Untrusted: true},
		"tenants":       {Tenants: []string{"a", "b", "c"}},
		"wasm":          {NoWasm: true},
		"host_network":  {NoHostNetwork: true},
		"accelerators":  {NoAccelerators: true},
		"min_isolation": {MinIsolation: IsolationUsers},
	} {
		for against, f := range functions {
			f.Isolated = true
			if why := r.Forbids(&f); (why != "") != (against == setting) || why != "" && !strings.Contains(why, setting) {
				t.Errorf("setting %s, function against %q: %q", setting, against, why)
			}
		}
		_, forbids := functions[setting]
		open, kind := NodeKind{}, NodeKind{Excludes: r.Excludes()}
		if r.Equivalent(nil) == forbids || kind.Covers(&open) == forbids || !open.Covers(&kind) {
			t.Errorf("setting %s: like no restrictions %v, excludes %v", setting, r.Equivalent(nil), kind.Excludes)
		}
	}
}

func TestZonesForOtherTenantsDoNotCoverEachOther(t *testing.T) {
	a := NodeKind{Excludes: (&Restrictions{Tenants: []string{"a"}}).Excludes()}
	b := NodeKind{Excludes: (&Restrictions{Tenants: []string{"b"}}).Excludes()}
	if a.Covers(&b) || !a.Covers(&a) {
		t.Errorf("%v and %v", a, b)
	}
}

func TestInvalidRestrictions(t *testing.T) {
	for want, r := range map[string]Restrictions{
		`min_isolation "vm"`:   {MinIsolation: "vm"},
		`tenants: `:            {Tenants: []string{"*"}},
		`tenants: 257 names`:   {Tenants: make([]string, MaxNodeTenants+1)},
		`closed "10.0.0.0/33"`: {ClosedRanges: []string{"10.0.0.0/33"}},
		`closed "fd00::/8"`:    {ClosedRanges: []string{"fd00::/8"}},
		`closed "::ffff:`:      {ClosedRanges: []string{"::ffff:10.0.0.0/104"}},
	} {
		if err := r.Validate(); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("want %s, got %.200v", want, err)
		}
	}
}

func TestFloorRejectsWhatItWouldHaveToIsolate(t *testing.T) {
	floor := &Restrictions{MinIsolation: IsolationLandlock}
	below := &Restrictions{MinIsolation: IsolationLandlock, BelowFloor: true}
	for name, c := range map[string]struct {
		f                    Function
		open, atFloor, below bool // whether it runs there
	}{
		"isolated":   {Function{Runtime: RuntimeProcess, Isolated: true}, true, true, false},
		"on request": {Function{Runtime: RuntimeProcess, Isolation: IsolationProcess}, true, false, false},
		"of 0.2.0":   {Function{Runtime: RuntimeProcess}, true, false, false},
		"WASM":       {Function{Runtime: RuntimeWasm}, true, true, true},
		"tenancy":    {Function{Kept: map[string]string{KeptTenancy: "{}"}}, false, false, false},
	} {
		for r, runs := range map[*Restrictions]bool{nil: c.open, floor: c.atFloor, below: c.below} {
			if why := r.Forbids(&c.f); (why == "") != runs {
				t.Errorf("%s with %+v: %q", name, r, why)
			}
		}
	}
	if floor.Equivalent(below) {
		t.Error("a machine below its floor is like one that reaches it")
	}
}
