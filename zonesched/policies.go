package zonesched

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/breaker"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// The modes say for which calls the configured policy decides. The fallback decides for the others. It never lets a
// call wait while a slot is free.
const (
	ModeOn     = "on"     // for all calls
	ModeCanary = "canary" // for a share of the calls; what it would do with the others is recorded
	ModeShadow = "shadow" // for none; what it would do is recorded
	ModeOff    = "off"    // for none, and it is not asked
)

// Mode says for which calls the configured policy decides. The zero value means that nothing is set here, so the next
// setting counts: see modeOf.
type Mode struct {
	Kind string
	// Share is the share of calls, 0-1, that the policy decides in mode canary; below 0: the configured one.
	Share float64
}

// ParseMode reads "on", "off", "shadow", "canary", "canary=0.05" or "canary=5%".
func ParseMode(s string) (Mode, error) {
	kind, share, has := strings.Cut(s, "=")
	m := Mode{Kind: kind, Share: -1}
	bad := fmt.Errorf(
		"%w: mode %.40q: want on, off, shadow, canary or canary=SHARE with a share of 0-1 or 0%%-100%%",
		api.ErrInvalid, s,
	)
	switch kind {
	case ModeOn, ModeOff, ModeShadow:
		if has {
			return Mode{}, bad
		}
	case ModeCanary:
		if has {
			share, percent := strings.CutSuffix(share, "%")
			v, err := strconv.ParseFloat(share, 64)
			if percent {
				v /= 100
			}
			if err != nil || !(v >= 0 && v <= 1) {
				return Mode{}, bad
			}
			m.Share = v
		}
	default:
		return Mode{}, bad
	}
	return m, nil
}

func (m Mode) String() string {
	if m.Kind == ModeCanary && m.Share >= 0 {
		return m.Kind + "=" + strconv.FormatFloat(m.Share, 'g', -1, 64)
	}
	return m.Kind
}

// policies says which policy decides about a call: the configured one, or the fallback if the mode says so.
type policies struct {
	cfg      *Config
	rng      *rand.Rand
	counters *zoneview.Counters
	// own is the zone's policy. configured is the one in use, which is another during a trial; cfg names it.
	own        namedPolicy
	configured policy.Policy
	// order is the policy that orders the waiting calls for a freed slot, see setOrder. byOrder: it needs no
	// estimates for that.
	order    policy.Policy
	byOrder  bool
	fallback policy.Policy   // decides where the mode excludes the configured policy
	mode     Mode            // set by an operator for the zone
	modes    map[string]Mode // set by an operator for functions, by "tenant/name"

	waitBreaker   breaker.Waiting // see breakers.go
	forestBreaker breaker.Forest
}

// namedPolicy is a policy of baseline.Names with its settings.
type namedPolicy struct {
	name string
	cfg  policy.Config
}

func (p namedPolicy) valid() bool {
	_, err := baseline.New(p.name, p.cfg)
	return err == nil
}

// set takes all of an operator's settings at once, and reports whether they are valid. They apply with the next use.
func (ps *policies) set(ev *Event) bool {
	own := namedPolicy{ev.PolicyName, ev.PolicyConfig}
	if !own.valid() {
		return false // the sender has checked the settings
	}
	ps.own, ps.mode, ps.modes = own, ev.Mode, ev.Modes
	return true
}

// use lets a valid policy decide. An unchanged one keeps its state.
func (ps *policies) use(p namedPolicy) {
	if p != (namedPolicy{ps.cfg.Policy, ps.cfg.PolicyConfig}) {
		ps.cfg.Policy, ps.cfg.PolicyConfig, ps.cfg.Rule = p.name, p.cfg, nil
		ps.configured, _ = baseline.New(p.name, p.cfg)
	}
	ps.setOrder()
}

// choose asks the policy that decides about the call. If that is the fallback, o.shadow is what the configured policy
// would have done.
func (ps *policies) choose(c *call, o *options) policy.Choice {
	m := ps.modeOf(c.fn)
	o.shadow.asked = false
	if ps.usesConfigured(c, m) {
		ch := ps.configured.Decide(&o.call, o.cands, ps.rng)
		if ch.Verb == policy.Delay && ch.Clause != policy.ClauseMemory ||
			ch.Clause == policy.ClauseDelayOff && !c.fn.spec.DelayOff {
			_, share := ps.mustRun(c)
			ch.Propensity *= share
		}
		return ch
	}
	if m.Kind != ModeOff {
		s := &o.shadow
		s.cands = append(s.cands[:0], o.cands...) // a copy: some policies change their candidates
		s.choice, s.asked = ps.configured.Decide(&o.call, s.cands, ps.rng), true
	}
	ch := ps.fallback.Decide(&o.call, o.cands, ps.rng)
	if s := &o.shadow; s.asked && !c.shadowed {
		c.shadowed = true
		ps.counters.Shadowed++
		if s.choice.Verb == policy.Delay {
			ps.counters.ShadowDelayed++
		}
		if s.choice.Take >= 0 && ch.Take >= 0 && s.cands[s.choice.Take].Node != o.cands[ch.Take].Node {
			ps.counters.ShadowElsewhere++
		}
	}
	return ch
}

// admits asks the policies whether a waiting call may take a freed slot, and for its rank. The policy that decides
// about the call must allow it. The rank comes from the zone's policy, so that all ranks can be compared.
func (ps *policies) admits(w *call, o *options, elsewhereMs float64) (ok bool, rank policy.Rank) {
	ok, rank = ps.order.Admit(&o.call, &o.cands[0], elsewhereMs, w.execBest)
	if p := ps.acting(w); p != ps.order {
		ok, _ = p.Admit(&o.call, &o.cands[0], elsewhereMs, w.execBest)
	}
	return ok, rank
}

// setOrder chooses the policy that orders the waiting calls for a freed slot. It is the same for all calls, also for
// functions with their own mode: places in two orders could not be compared.
func (ps *policies) setOrder() {
	switch ps.zoneMode().Kind {
	case ModeOff, ModeShadow:
		ps.order, ps.byOrder = ps.fallback, true
	default:
		ps.order, ps.byOrder = ps.configured, ps.cfg.Rule == nil && baseline.ByOrder(ps.cfg.Policy)
	}
}

// acting is the policy that decides about c.
func (ps *policies) acting(c *call) policy.Policy {
	if m := ps.modeOf(c.fn); ps.usesConfigured(c, m) {
		return ps.configured
	}
	return ps.fallback
}

// predicts reports whether Rubato's rule decides about c, with the forest or with averages.
func (ps *policies) predicts(c *call) bool {
	switch ps.acting(c).(type) {
	case *policy.Rubato, *baseline.Averages:
		return true
	}
	return false
}

// modeOf is the mode for a function: its own, then the operator's for the zone, then the configured one. If the whole
// zone is off, that counts before a function's own mode.
func (ps *policies) modeOf(f *function) Mode {
	m := ps.zoneMode()
	if m.Kind != ModeOff {
		if own, ok := ps.modes[f.name]; ok {
			m = own
		}
	}
	if m.Kind == ModeCanary && m.Share < 0 {
		m.Share = ps.cfg.Canary
	}
	return m
}

// zoneMode is the operator's mode for the zone, or the configured one.
func (ps *policies) zoneMode() Mode {
	m := ps.mode
	if m.Kind == "" {
		m = Mode{Kind: ps.cfg.Mode, Share: -1}
	}
	if m.Kind == ModeCanary && m.Share < 0 {
		m.Share = ps.cfg.Canary
	}
	return m
}

// usesConfigured reports whether the configured policy decides about the call, and not the fallback. In mode canary
// this depends on the call's id only, so it never changes for a call.
func (ps *policies) usesConfigured(c *call, m Mode) bool {
	switch m.Kind {
	case ModeOff, ModeShadow:
		return false
	case ModeCanary:
		return unit(c.inv.ID, saltCanary) < m.Share
	}
	return true
}

// shareOf is the share of calls for which usesConfigured gives this result.
func (m Mode) shareOf(usesConfigured bool) float64 {
	switch {
	case m.Kind != ModeCanary:
		return 1
	case usesConfigured:
		return m.Share
	}
	return 1 - m.Share
}

// Salts make the values of one id independent of each other.
const (
	saltCanary = 0x9e3779b97f4a7c15
	saltProbe  = 0xd1b54a32d192ed03
)

// unit maps an id to a number from 0 to 1. The numbers are spread evenly, and an id always has the same one.
func unit(id string, salt uint64) float64 {
	x := api.Hash(id) ^ salt // FNV gives similar hashes to ids that differ in their last letter only
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	x ^= x >> 33
	return float64(x>>11) / (1 << 53)
}
