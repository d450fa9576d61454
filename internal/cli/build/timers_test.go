package build

import "testing"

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
