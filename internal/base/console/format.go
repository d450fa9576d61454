package console

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// DefaultWidth is the line width if the terminal's width is unknown. MinWidth is the smallest width for wrapped text.
const (
	DefaultWidth = 80
	MinWidth     = 40
)

// Wrap breaks a text into lines between words. A word longer than the width gets its own line.
func Wrap(text string, width int) []string {
	lines, n := []string{""}, 0
	for word := range strings.FieldsSeq(text) {
		size := utf8.RuneCountInString(word)
		last := &lines[len(lines)-1]
		switch {
		case *last == "":
			*last, n = word, size
		case n+1+size <= width:
			*last += " " + word
			n += 1 + size
		default:
			lines, n = append(lines, word), size
		}
	}
	return lines
}

// Size formats a number of bytes, like "1.5 MiB".
func Size(n int64) string {
	switch {
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	case n >= 1<<10:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%d B", n)
}

// Age formats the time since an event, in whole seconds, minutes or hours.
func Age(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%.0fs", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%.0fm", d.Minutes())
	}
	return fmt.Sprintf("%.0fh", d.Hours())
}

// Slowdown formats how slow a node is and since when, like "1.9x for 12m".
func Slowdown(factor, forMs float64) string {
	if factor == 0 {
		return "-"
	}
	return fmt.Sprintf("%gx for %s", factor, Age(time.Duration(forMs*float64(time.Millisecond))))
}
