package build

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

func TestTimersBecomeCronExpressions(t *testing.T) {
	for ncrontab, want := range map[string]string{
		"0 */5 * * * *": "*/5 * * * *", "30 0 9 * * Mon-Fri": "0 9 * * Mon-Fri", "0 9 1 * *": "0 9 1 * *",
		"*/30 * * * * *": "@every 30s", "* * * * * *": "@every 1s",
		"*/45 * * * * *": "", "*/0 * * * * *": "", "0,30 5 * * * *": "", "0 0 9 13 * 5": "", "01:00:00": "", "": "",
		`0 $(a) * * * *`: "",
	} {
		if got := fromNCRONTAB(ncrontab); got != want {
			t.Errorf("%q: got %q, want %q", ncrontab, got, want)
		}
	}
}

func TestTimersKeepTheirTimeZone(t *testing.T) {
	for want, env := range map[string]map[string]string{
		`cron=sweep"` + "\n":               nil,
		"--time-zone Australia/Brisbane\n": {"WEBSITE_TIME_ZONE": "Australia/Brisbane"},
		"--time-zone Asia/Tokyo\n":         {"TZ": "Asia/Tokyo"},
		"--time-zone ZONE\n":               {"WEBSITE_TIME_ZONE": "E. Australia Standard Time"},
	} {
		var got string
		b := &Build{timers: []pack.Timer{{Name: "sweep", Schedule: "0 0 9 * * *"}}}
		b.Notify = func(n Note) { got += n.Text + "\n" }
		if b.adviseTimers(&api.Function{Name: "f", Env: env}); !strings.HasSuffix(got, want) {
			t.Errorf("with %v: %s", env, got)
		}
	}
}
