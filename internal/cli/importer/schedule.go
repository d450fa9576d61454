package importer

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	rateRE = regexp.MustCompile(`^rate\(\s*(\d+)\s+(minute|hour|day)s?\s*\)$`)
	cronRE = regexp.MustCompile(`^cron\((.*)\)$`)
	// nthWeekdayRE matches 6#2, the second Friday of a month, and 6L, the last.
	nthWeekdayRE = regexp.MustCompile(`^(\d|[A-Z]{3})(?:#([1-5])|(L))$`)
	// weekdayRangeRE matches FROM, FROM-TO and *, each with an optional step.
	weekdayRangeRE = regexp.MustCompile(`^(?:\*|(\w+)(?:-(\w+))?)(?:/([1-7]))?$`)
)

// weekdays are in the order of AWS, which counts from 1.
var weekdays = []string{"SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"}

// awsSchedule translates an expression of EventBridge. The caller validates the fields that have the same syntax.
func awsSchedule(expression string) (string, error) {
	expression = strings.TrimSpace(expression)
	if rate := rateRE.FindStringSubmatch(expression); rate != nil {
		return "@every " + rate[1] + rate[2][:1], nil
	}
	var fields []string
	if found := cronRE.FindStringSubmatch(expression); found != nil {
		fields = strings.Fields(strings.ToUpper(found[1]))
	}
	if len(fields) != 6 {
		return "", fmt.Errorf("%.80q: want rate(...), or cron(...) with six fields", expression)
	}
	isAny := func(field string) bool { return field == "*" || field == "?" }
	var err error
	switch day, weekday, year := fields[2], fields[4], fields[5]; {
	case !isAny(year):
		err = errors.New("a schedule cannot be limited to years")
	case isAny(weekday):
		fields[4] = "*"
	case !isAny(day):
		err = errors.New("want ? as the day of the month or of the week")
	default:
		fields[4], err = awsWeekdays(weekday)
	}
	if err != nil {
		return "", fmt.Errorf("%.80q: %w", expression, err)
	}
	if isAny(fields[2]) {
		fields[2] = "*"
	}
	return strings.Join(fields[:5], " "), nil
}

// awsWeekdays returns a day-of-week field with names, since 1 is Sunday on AWS and Monday here.
func awsWeekdays(field string) (string, error) {
	invalid := errors.New("invalid day of the week")
	if nth := nthWeekdayRE.FindStringSubmatch(field); nth != nil {
		if weekday(nth[1]) < 0 {
			return "", invalid
		}
		return weekdays[weekday(nth[1])] + "#" + nth[2] + nth[3], nil
	}
	var days []string
	for item := range strings.SplitSeq(field, ",") {
		found := weekdayRangeRE.FindStringSubmatch(item)
		if found == nil {
			return "", invalid
		}
		from, to, step := 0, len(weekdays)-1, 1
		if found[1] != "" {
			from = weekday(found[1])
		}
		if found[3] != "" {
			step = int(found[3][0] - '0')
		}
		if found[2] != "" {
			to = weekday(found[2])
		} else if found[1] != "" && found[3] == "" {
			to = from
		}
		if from < 0 || to < 0 {
			return "", invalid
		}
		if from < to && step == 1 {
			days = append(days, weekdays[from]+"-"+weekdays[to])
			continue
		}
		for i := 0; i <= (to-from+len(weekdays))%len(weekdays); i += step {
			days = append(days, weekdays[(from+i)%len(weekdays)])
		}
	}
	return strings.Join(days, ","), nil
}

// weekday returns the index of a name or a number in weekdays, or -1. L is the last day of the week.
func weekday(text string) int {
	if n, err := strconv.Atoi(text); err == nil && n >= 1 && n <= len(weekdays) {
		return n - 1
	}
	if text == "L" {
		return len(weekdays) - 1
	}
	return slices.Index(weekdays, text)
}
