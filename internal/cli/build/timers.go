package build

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/foreign"
)

// adviseTimers prints the schedule that each timer trigger of an Azure application needs.
func (b *Build) adviseTimers(f *api.Function) {
	for _, timer := range b.timers {
		if timer.Name != "" && b.isDisabled(timer.Name, f.Env) {
			continue
		}
		ncrontab := timer.Schedule
		if variable, ok := strings.CutPrefix(ncrontab, "%"); ok {
			ncrontab = f.Env[strings.TrimSuffix(variable, "%")]
		}
		name := cmp.Or(timer.Name, "NAME")
		schedule := strings.ToLower(strings.ReplaceAll(f.Name+"-"+name, "_", "-"))
		if api.CheckResourceName(api.KindSchedule, schedule) != nil {
			schedule = "SCHEDULE"
		}
		expression := fromNCRONTAB(ncrontab)
		var instruction string
		if expression == "" {
			expression = "CRON"
			instruction = fmt.Sprintf(" (CRON is %s, in five fields)", cmp.Or(timer.Schedule, "its schedule"))
		}
		var zoneFlag string
		if zone := cmp.Or(f.Env["WEBSITE_TIME_ZONE"], f.Env["TZ"]); zone != "" && !strings.HasPrefix(expression, "@") {
			if _, err := cron.Parse("@daily", zone); err != nil {
				instruction += fmt.Sprintf(" (ZONE is the IANA name of %.80q, such as Europe/Berlin)", zone)
				zone = "ZONE"
			}
			zoneFlag = " --time-zone " + zone
		}
		b.notef(Info, "", `the timer %s runs only with a schedule%s: rubato schedule add %s "%s" --function %s `+
			`--path "%s"%s`, name, instruction, schedule, expression, f.Name, foreign.ScheduledPath(name), zoneFlag)
	}
}

var (
	everySecondsRE = regexp.MustCompile(`^(?:\*|[*0]/(\d+)) \* \* \* \* \*$`)
	numberRE       = regexp.MustCompile(`^\d+$`)
)

// fromNCRONTAB returns the cron expression that fires in the same minutes as one of Azure, or "" if there is none.
// Azure's may begin with a field for seconds.
func fromNCRONTAB(ncrontab string) string {
	fields := strings.Fields(ncrontab)
	if found := everySecondsRE.FindStringSubmatch(strings.Join(fields, " ")); found != nil {
		seconds, _ := strconv.Atoi(cmp.Or(found[1], "1")) // one that overflows is rejected below
		if seconds == 0 || 60%seconds != 0 {
			return ""
		}
		return fmt.Sprintf("@every %ds", seconds)
	}
	if len(fields) == 6 && numberRE.MatchString(fields[0]) {
		fields = fields[1:]
	}
	// With a day of the month and one of the week, Azure needs both to match, and cron only one.
	if len(fields) != 5 || fields[2] != "*" && fields[4] != "*" {
		return ""
	}
	expression := strings.Join(fields, " ")
	if _, err := cron.Parse(expression, ""); err != nil {
		return ""
	}
	return expression
}
