package meter

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// RetentionMonths is how many months are kept before the current one.
const RetentionMonths = 24

// Month is a month in UTC, such as "2026-12". Months compare like strings.
type Month string

const monthLayout = "2006-01"

// MonthOf returns the month of a time.
func MonthOf(t time.Time) Month { return Month(t.UTC().Format(monthLayout)) }

// ParseMonth checks the form of a month.
func ParseMonth(s string) (Month, error) {
	if _, err := time.Parse(monthLayout, s); err != nil {
		return "", fmt.Errorf("%w: month %.40q: want YYYY-MM, such as 2026-12", api.ErrInvalid, s)
	}
	return Month(s), nil
}

// Start returns the month's first moment.
func (m Month) Start() time.Time {
	t, _ := time.Parse(monthLayout, string(m)) // an invalid month has expired
	return t
}

// End returns the start of the next month.
func (m Month) End() time.Time { return m.Start().AddDate(0, 1, 0) }

// Plus returns the month n months later.
func (m Month) Plus(n int) Month { return MonthOf(m.Start().AddDate(0, n, 0)) }

// Expired reports whether the month's usage is no longer kept.
func (m Month) Expired(now time.Time) bool {
	return m.Start().Before(MonthOf(now).Start().AddDate(0, -RetentionMonths, 0))
}

// limitMs returns t as a Unix time, but at most the month's end.
func (m Month) limitMs(t time.Time) int64 { return min(t.UnixMilli(), m.End().UnixMilli()) }
