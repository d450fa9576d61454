package switchback

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestInvalidPlans(t *testing.T) {
	for want, change := range map[string]func(*api.TrialPlan){
		"1 policies":            func(p *api.TrialPlan) { p.Policies = []string{"a"} },
		`policy "a=2s"`:         func(p *api.TrialPlan) { p.Policies = []string{"a=2s", "b"} },
		`policy "a b"`:          func(p *api.TrialPlan) { p.Policies = []string{"a b", "b"} },
		`"fixed-delay=+2s"`:     func(p *api.TrialPlan) { p.Policies = []string{"fixed-delay=+2s", "b"} },
		`"fixed-delay=0s"`:      func(p *api.TrialPlan) { p.Policies = []string{"fixed-delay=0s", "b"} },
		"weight NaN":            func(p *api.TrialPlan) { p.Weights.Cost = math.NaN() },
		"weight -1":             func(p *api.TrialPlan) { p.Weights.Misses = -1 },
		"up to 7 days":          func(p *api.TrialPlan) { p.DurationMs = math.MaxInt64 },
		"period of 999 ms":      func(p *api.TrialPlan) { p.PeriodMs = 999 },
		"three quarters":        func(p *api.TrialPlan) { p.WashoutMs = 29_000 },
		"at least 8m0s":         func(p *api.TrialPlan) { p.DurationMs = 60_000 },
		"at least 24m0s":        func(p *api.TrialPlan) { p.DurationMs, p.Learn = 600_000, true },
		"3600 periods of 1s: w": func(p *api.TrialPlan) { p.PeriodMs = 1000 },
	} {
		p := ab
		change(&p)
		if _, err := Complete(p); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

const storedPlan = "rubato+fixed-delay=2s,1767225600000,1h0m0s,30s,10s,1:0.5:10,learn,adopt"

func TestTheSettingKeepsItsFormat(t *testing.T) {
	p, err := Complete(api.TrialPlan{
		Policies: []string{"rubato", "fixed-delay=2s"}, Start: epoch, Learn: true, Adopt: true,
	})
	if got := FormatPlan(&p); err != nil || got != storedPlan {
		t.Errorf("%s, %v", got, err)
	}
	if got, err := ParsePlan(storedPlan); err != nil || !reflect.DeepEqual(got, p) {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := ParsePlan(storedPlan + ",later"); err == nil {
		t.Error("an unknown flag is ignored")
	}
}

func FuzzParsePlan(f *testing.F) {
	f.Add(storedPlan)
	f.Add("a+b,0,1m,1s,1ms,1e-9:0:0")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParsePlan(text)
		if err != nil {
			return
		}
		text = FormatPlan(&p)
		if again, err := ParsePlan(text); err != nil || !reflect.DeepEqual(again, p) || len(strings.Fields(text)) != 1 {
			t.Errorf("%+v became %q and %+v, %v", p, text, again, err)
		}
	})
}
