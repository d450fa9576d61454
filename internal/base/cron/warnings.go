package cron

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	gocron "github.com/netresearch/go-cron"
)

// Warnings reports where an expression probably does not mean what its author expects. New schedules are rejected for
// that, and stored ones rely on its current meaning. An invalid expression has no warnings.
func Warnings(expression string) (warnings []string) {
	fields := split(expression)
	if _, err := parse(fields, time.UTC); err != nil || len(fields) != 5 || fields[0] == "@every" {
		return nil
	}
	day, weekday := fields[2], fields[4]
	if (day[0] == '*' || weekday[0] == '*') && !isWildcard(day) && !isWildcard(weekday) {
		warnings = append(warnings, fmt.Sprintf("it fires if either the day of month (%s) or the day of week (%s) "+
			"matches; crontab would require both, because one begins with *. Write a range instead of * if you "+
			"mean either, or else check the date in the function", day, strings.ToUpper(weekday)))
	}
	for part := range strings.SplitSeq(weekday, ",") {
		if got, want := weekdays(part), steppedWeekdays(part); want != 0 && got != want {
			warnings = append(warnings, fmt.Sprintf("the day of week %s means %s, because its step counts Sunday twice, "+
				"as 7 and 0: write %s if you mean that", strings.ToUpper(part), weekdayNames(got), weekdayNames(want)))
		}
	}
	return warnings
}

// isWildcard reports whether a day field leaves the choice to the other one.
func isWildcard(field string) bool {
	return slices.ContainsFunc(strings.Split(field, ","), func(part string) bool {
		return part == "*" || part == "?" || part == "*/1"
	})
}

// weekdays returns the days that a field matches, with Sunday as bit 0.
func weekdays(field string) uint64 {
	s, _ := parser.Parse("* * * * " + field)
	if spec, ok := s.(*gocron.SpecSchedule); ok {
		return spec.Dow & (1<<7 - 1)
	}
	return 0
}

// steppedWeekdays returns the days of FROM-TO/STEP in a week of seven days, or 0 for other forms.
func steppedWeekdays(part string) (days uint64) {
	span, stepText, _ := strings.Cut(part, "/")
	from, to, _ := strings.Cut(span, "-")
	step, err := strconv.Atoi(stepText)
	day, last := weekdays(from), weekdays(to)
	if err != nil || step < 1 || day == last || last == 0 { // 0-7 is the whole week
		return 0
	}
	for i := range 7 {
		if i%step == 0 {
			days |= day
		}
		if day == last {
			break
		}
		day = day << 1 % (1<<7 - 1) // Sunday follows Saturday
	}
	return days
}

func weekdayNames(days uint64) string {
	var names []string
	for d := range time.Weekday(7) {
		if days&(1<<d) != 0 {
			names = append(names, strings.ToUpper(d.String()[:3]))
		}
	}
	return strings.Join(names, ",")
}
