// Package baseline holds the policies that Rubato's is compared with, and makes every policy by its name. Each is as
// strong as its authors meant it to be; docs/evidence/baselines.md names the sources. Pure, as package policy is.
package baseline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// names are all policies that New makes, Rubato's first.
var names = []string{
	"rubato", "round-robin", "least-loaded", "fixed-delay", "fixed-delay-matched", "random", "power-of-two", "ch-rlu",
	"ch-bl", "openwhisk", "hiku", "hermod", "cidre", "metronome", "averages",
}

// workConserving are the policies that never let a call wait while a slot is free.
var workConserving = []string{"least-loaded", "round-robin", "random", "power-of-two", "hiku"}

// WorkConservingNames lists the policies that never let a call wait while a slot is free.
func WorkConservingNames() []string { return slices.Clone(workConserving) }

// WorkConserving reports whether the named policy is one of them.
func WorkConserving(name string) bool { return slices.Contains(workConserving, name) }

// byOrder are the policies whose Admit uses no estimates. All work-conserving ones are among them.
var byOrder = []string{
	"round-robin", "least-loaded", "fixed-delay", "fixed-delay-matched", "random", "power-of-two", "ch-rlu",
	"ch-bl", "openwhisk", "hiku", "hermod",
}

// ByOrder reports whether the named policy gives freed slots by waiting time and locality alone. Then the claims of
// waiting calls need no estimates, which saves a full zone most of its work.
func ByOrder(name string) bool { return slices.Contains(byOrder, name) }

// Names lists the policies that New makes.
func Names() []string { return slices.Clone(names) }

// New makes a policy by its name; the empty name means rubato.
func New(name string, cfg policy.Config) (policy.Policy, error) {
	switch name {
	case "", "rubato":
		return policy.NewRubato(cfg), nil
	case "round-robin":
		return &policy.RoundRobin{}, nil
	case "least-loaded":
		return policy.LeastLoaded{}, nil
	case "fixed-delay", "fixed-delay-matched":
		if cfg.FixedDelay <= 0 {
			return nil, fmt.Errorf("%w: policy %s: wait %v: want more than 0", api.ErrInvalid, name, cfg.FixedDelay)
		}
		fixed := FixedDelay{WaitMs: policy.Ms(cfg.FixedDelay)}
		if name == "fixed-delay" {
			return fixed, nil
		}
		return FixedDelayMatched{fixed}, nil
	case "random":
		return policy.Random{}, nil
	case "power-of-two":
		return policy.PowerOfTwo{}, nil
	case "ch-rlu":
		return &CHRLU{}, nil
	case "ch-bl":
		return CHBL{}, nil
	case "openwhisk":
		return &OpenWhisk{}, nil
	case "hiku":
		return Hiku{}, nil
	case "hermod":
		return Hermod{}, nil
	case "cidre":
		return CIDRE{DelayMaxMs: policy.Ms(cfg.DelayMax)}, nil
	case "metronome":
		return Metronome{DelayMaxMs: policy.Ms(cfg.DelayMax)}, nil
	case "averages":
		return &Averages{rubato: policy.NewRubato(cfg)}, nil
	}
	last := len(names) - 1
	return nil, fmt.Errorf(
		"%w: policy %q: want %s or %s", api.ErrInvalid, name, strings.Join(names[:last], ", "), names[last],
	)
}

// Binds reports whether a call under this policy stays with the node that it was bound to, whatever other slots are
// freed, while that node is in service.
func Binds(p policy.Policy) bool {
	switch p.(type) {
	case Hermod, *CHRLU, *OpenWhisk:
		return true
	}
	return false
}
