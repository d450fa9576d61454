package conf

import "testing"

func TestAnExplicitSettingTurnsOffADefault(t *testing.T) {
	type rule struct {
		Max   int  `koanf:"max"`
		Grows bool `koanf:"grows" unless:"max"`
	}
	for _, c := range []struct {
		values map[string]any
		want   bool
	}{{nil, true}, {map[string]any{"rule.max": 2}, false}, {map[string]any{"rule.max": 2, "rule.grows": true}, true}} {
		cfg := struct {
			Rule rule `koanf:"rule"`
		}{rule{2, true}}
		if err := Load(&cfg, Options{Values: c.values}); err != nil || cfg.Rule.Grows != c.want {
			t.Errorf("%v: got %+v, %v", c.values, cfg, err)
		}
	}
}
