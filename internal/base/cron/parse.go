// Package cron parses the expressions of schedules, and computes their ticks. It never reads the clock. Ticks are whole
// seconds. An Expr is immutable, and so safe for concurrent use.
package cron

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // hosts and containers may have no zoneinfo

	gocron "github.com/netresearch/go-cron"

	"github.com/rubato-faas/rubato/internal/base/duration"
)

// searchYears limits the search for a tick. The calendar repeats after 28 years, and after 40 across the year 2100.
const searchYears = 40

const wantFields = `want five fields (minute, hour, day of month, month, day of week) such as "*/5 * * * *", ` +
	`@hourly, @daily, @weekly, @monthly, @yearly, or an interval such as "@every 30s"`

var (
	parser = gocron.MustNewParser(gocron.Minute | gocron.Hour | gocron.Dom | gocron.Month | gocron.Dow |
		gocron.DowOrDom | gocron.Extended).WithMaxSearchYears(searchYears)

	macros = map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
		"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
	}

	longName = regexp.MustCompile(`\b((mon|tues|wednes|thurs|fri|satur|sun)day|tues|thurs|january|february|march|` +
		`april|june|july|august|sept|september|october|november|december)\b`)
	awsRate = regexp.MustCompile(`^rate ?\( ?(\d+) ?([mhd])[a-z]* ?\)$`)
)

// Parse reads an expression. timeZone is an IANA name; empty means UTC.
func Parse(expression, timeZone string) (*Expr, error) {
	loc, err := location(timeZone)
	if err != nil {
		return nil, err
	}
	e, err := parse(split(expression), loc)
	if err == nil && e.Next(time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		err = errors.New("it never fires, because no such date or time exists")
	}
	if err != nil {
		return nil, fmt.Errorf("cron expression %.80q: %w", expression, err)
	}
	return e, nil
}

func split(expression string) []string {
	return strings.Fields(strings.ReplaceAll(strings.ToLower(expression), ", ", ","))
}

func location(name string) (*time.Location, error) {
	if name == "" || strings.EqualFold(name, "UTC") {
		return time.UTC, nil
	}
	// "Local" and files such as "localtime" differ between hosts.
	if name != "Local" && name[0] >= 'A' && name[0] <= 'Z' {
		if loc, err := time.LoadLocation(name); err == nil {
			return loc, nil
		}
	}
	return nil, fmt.Errorf("time zone %.80q: want an IANA name such as Europe/Berlin or America/New_York "+
		"(case-sensitive)", name)
}

func parse(fields []string, loc *time.Location) (*Expr, error) {
	text := strings.Join(fields, " ")
	switch rate := awsRate.FindStringSubmatch(text); {
	case macros[text] != "":
		return parseFields(strings.Fields(macros[text]), loc)
	case strings.HasPrefix(text, "@every"):
		every, err := parseInterval(strings.Join(fields[1:], ""))
		return &Expr{every: every, loc: loc}, err
	case rate != nil:
		return nil, fmt.Errorf(`AWS' rate(...) is not supported: write "@every %s%s"`, rate[1], rate[2])
	case strings.HasPrefix(text, "cron("):
		return nil, errors.New(`AWS' cron(...) is not supported: write its first five fields without the year, and ` +
			`days of the week by name, since 1 is Monday here: "0 12 * * MON" for cron(0 12 ? * 2 *)`)
	case strings.HasPrefix(text, "tz=") || strings.HasPrefix(text, "cron_tz="):
		return nil, errors.New("set the time zone separately (--time-zone, or time_zone)")
	case len(fields) == 6 || len(fields) == 7:
		return nil, fmt.Errorf("%d fields, but seconds, years and commands are not supported: %s",
			len(fields), wantFields)
	case len(fields) != 5:
		return nil, errors.New(wantFields)
	}
	return parseFields(fields, loc)
}

// parseInterval returns seconds.
func parseInterval(s string) (int64, error) {
	d, err := duration.Parse(s)
	if err != nil || d < time.Second || d%time.Second != 0 {
		return 0, errors.New("want an interval of whole seconds, at least 1s, such as 30s, 5m, 1h30m or 2d")
	}
	return int64(d / time.Second), nil
}

var fieldNames = [...]string{
	"minute (0-59)", "hour (0-23)", "day of month (1-31)", "month (1-12 or JAN-DEC)", "day of week (0-7 or SUN-SAT)",
}

// wholeSteps are steps as long as their field's range, which the library rejects. They match the first value.
var wholeSteps = [...]map[string]string{{"*/60": "0"}, {"*/24": "0"}, nil, {"*/12": "1"}, nil}

func parseFields(fields []string, loc *time.Location) (*Expr, error) {
	fixed := fields[0][0] != '*' && fields[1][0] != '*'
	for i, field := range fields { // one at a time, since the library's errors do not name the field
		short := longName.ReplaceAllStringFunc(field, func(name string) string { return name[:3] })
		fields[i] = cmp.Or(wholeSteps[i][field], short)
		alone := []string{"*", "*", "*", "*", "*"}
		alone[i] = fields[i]
		_, err := parser.Parse(strings.Join(alone, " "))
		if strings.Trim(field, ",") == "" {
			err = strconv.ErrSyntax
		}
		if errors.Is(err, strconv.ErrSyntax) {
			return nil, fmt.Errorf("%s: cannot read %.40q", fieldNames[i], field)
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", fieldNames[i], err)
		}
	}
	spec, err := parser.Parse(strings.Join(fields, " "))
	return &Expr{spec: spec, loc: loc, fixed: fixed}, err
}
