package zoned

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/zonesched"
	"github.com/rubato-faas/rubato/zonesched/baseline"
	"github.com/rubato-faas/rubato/zonesched/policy"
)

// settings are what an operator has set for zones: the policy, and the mode (how far the policy acts)
// of the zone or of single functions. They are part of the catalogue's policy settings, which raft replicates,
// and so survive a failover and a restart of everything.
//
// Each setting is one entry. Its value is "policy ZONE NAME[,WAIT]", "mode ZONE MODE" or "mode ZONE TENANT/FUNCTION
// MODE". Its key is a hash of everything but the last word, since keys must be names.
type settings map[string]string

// ofZone returns the settings of one zone.
func (s settings) ofZone(zone string) settings {
	own := settings{}
	for key, value := range s {
		if w := strings.Fields(value); len(w) >= 3 && w[1] == zone && settingKey(w[:len(w)-1]) == key {
			own[key] = value
		}
	}
	return own
}

// settingKey returns the key of a setting, such as "mode edge t/f".
func settingKey(about []string) string {
	return about[0] + "-" + strconv.FormatUint(api.Hash(strings.Join(about, " ")), 16)
}

// event returns the core's event for these settings. It leaves out those that this version cannot read.
func (s settings) event(cfg *zonesched.Config) zonesched.Event {
	ev := zonesched.Event{
		Kind: zonesched.EvPolicy, PolicyName: cfg.Policy, PolicyConfig: cfg.PolicyConfig,
		Modes: map[string]zonesched.Mode{},
	}
	for _, value := range s {
		w := strings.Fields(value)
		last := w[len(w)-1]
		switch w[0] {
		case "policy":
			if name, c, err := readPolicy(last, cfg.PolicyConfig); err == nil {
				ev.PolicyName, ev.PolicyConfig = name, c
			}
		case "mode":
			m, err := zonesched.ParseMode(last)
			switch {
			case err != nil:
			case len(w) == 3:
				ev.Mode = m
			default:
				ev.Modes[w[2]] = m
			}
		}
	}
	return ev
}

// readPolicy parses "rubato" or "fixed-delay,250ms".
func readPolicy(text string, cfg policy.Config) (string, policy.Config, error) {
	name, wait, has := strings.Cut(text, ",")
	if has {
		w, err := time.ParseDuration(wait)
		if err != nil {
			return "", cfg, fmt.Errorf("%w: wait %q: want a duration like 250ms", api.ErrInvalid, wait)
		}
		cfg.FixedDelay = w
	}
	if err := cfg.Validate(); err != nil {
		return "", cfg, err
	}
	if _, err := baseline.New(name, cfg); err != nil {
		return "", cfg, err
	}
	return name, cfg, nil
}

// settingDefault removes a setting.
const settingDefault = "default"

// setPolicy changes the zone's policy: "rubato", "fixed-delay,250ms", or "default" for that of the configuration.
func (d *Daemon) setPolicy(ctx context.Context, arg string) error {
	if arg != settingDefault {
		if _, _, err := readPolicy(arg, d.cfg.Sched.PolicyConfig); err != nil {
			return fmt.Errorf("%w; or default, for the policy of the configuration", err)
		}
	}
	return d.set(ctx, []string{"policy", d.cfg.Zone}, arg)
}

// setMode changes the mode: "MODE" for the zone, "MODE TENANT/FUNCTION" for one function.
// "default" removes the setting.
func (d *Daemon) setMode(ctx context.Context, arg string) error {
	mode, fn, ofFunction := strings.Cut(arg, " ")
	if mode != settingDefault {
		m, err := zonesched.ParseMode(mode)
		if err != nil {
			return fmt.Errorf("%w; or default, for the mode of the configuration", err)
		}
		mode = m.String()
	}
	about := []string{"mode", d.cfg.Zone}
	if ofFunction {
		if _, ok := d.Function(fn); !ok && mode != settingDefault {
			return fmt.Errorf("%w: no function %q", api.ErrNotFound, fn)
		}
		about = append(about, fn)
	}
	return d.set(ctx, about, mode)
}

// set applies a setting here, at the leader, and then commits it. An operator who stops something in an emergency
// must not wait for a majority of coordinators. If there is none, the error says how long the setting will last.
func (d *Daemon) set(ctx context.Context, about []string, value string) error {
	key, text := settingKey(about), ""
	if value != settingDefault {
		text = strings.Join(append(about, value), " ")
	}
	s := &setting{value: text}
	leads := false
	if err := d.view(ctx, func() {
		if leads = d.leads(); !leads {
			return
		}
		if d.ahead == nil {
			d.ahead = map[string]*setting{}
		}
		d.ahead[key] = s
		d.apply()
	}); err != nil {
		return err
	}
	if !leads {
		return fmt.Errorf("%w: zone %s has another leader now", api.ErrUnavailable, d.cfg.Zone)
	}
	r, err := d.control(ctx, "", catalog.Command{Kind: catalog.PutPolicy, Policy: map[string]string{key: text}})
	if err != nil {
		// The coordinator may have committed it, and answered too late.
		return fmt.Errorf("the leader of zone %s uses the setting, but it may not be saved, and then ends with this "+
			"leader; give the command again: %w", d.cfg.Zone, err)
	}
	d.call(func() { s.rev = r.Revision; d.apply() })
	return nil
}

// setting is in use already, but the catalogue may still have an older value.
type setting struct {
	value string // "": removed
	// rev is the revision of the catalogue that has the setting; 0 until it is committed. From this revision on, the
	// catalogue's value counts.
	rev uint64
}

// apply gives the core all settings. Call it on the loop.
func (d *Daemon) apply() {
	now := settings{}
	maps.Copy(now, d.committed)
	for key, s := range d.ahead {
		switch {
		case s.rev > 0 && s.rev <= d.settled:
			delete(d.ahead, key)
		case s.value == "":
			delete(now, key)
		default:
			now[key] = s.value
		}
	}
	ev := now.event(&d.cfg.Sched)
	d.step(&ev)
}

// FunctionModes are the functions that have a mode of their own, by "tenant/name", as `rubato functions` shows them.
type FunctionModes map[string]string

func functionModes(core *zonesched.Zone) FunctionModes {
	out := FunctionModes{}
	for id, m := range core.FunctionModes() {
		out[id] = m.String()
	}
	return out
}
