package setting

import (
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestLabelsAndDefaults(t *testing.T) {
	for _, s := range Versioned {
		if isBool := s.read(&api.Function{}).Kind() == reflect.Bool; s.Label != "" && isBool != (s.On != "") {
			t.Errorf("%s: want On exactly for a Boolean with a label", s.Key)
		}
		if s.Default != "" {
			if err := new(Patch).Parse(s.Key, s.Default); err != nil {
				t.Errorf("%s: default: %v", s.Key, err)
			}
		}
		if s.Label != "" && strings.Contains(s.JSON, ".") {
			t.Errorf("%s: the dashboard shows no nested fields", s.Key)
		}
	}
}

func TestSyntax(t *testing.T) {
	for flag, want := range map[string]string{
		"min-warm=010": "10", "min-warm=1_0": "10", "min-warm=0x10": "16", "min-warm=1.5": "want a whole number",
		"memory=1Gi": "1024", "memory=256 MB": "256", "memory=1TB": "want a number of MB",
		"deadline=1d": "24h0m0s", "deadline=5": "want a duration", "share=.9": "0.9", "share=high": "want a number",
		"no-delay=1": "true", "no-delay=yes": "want true or false", "tag=": "", "max-running=-1": "want a number from 0",
	} {
		key, text, _ := strings.Cut(flag, "=")
		var p Patch
		if err := p.Parse(key, text); err != nil {
			if !strings.HasPrefix(err.Error(), want) || !strings.HasPrefix(want, "want") || p.Has(key) {
				t.Errorf("--%s: %v, want %q", flag, err, want)
			}
		} else if got := row(key).text(new(p.Apply(api.Function{})), ","); got != want {
			t.Errorf("--%s: %q, want %q", flag, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"", "1GB", "1d2h", "none", "0x1_0", "A=b"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range All {
			if p := new(Patch); s.Help != "" && (p.Parse(s.Key, text) == nil) != p.Has(s.Key) {
				t.Errorf("--%s=%q: it is given although it is invalid, or the reverse", s.Key, text)
			}
		}
	})
}
