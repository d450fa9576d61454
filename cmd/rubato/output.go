package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/base/console"
)

// rowsFunc calls row for each row of a table. Cells beyond the heading's columns are dropped.
type rowsFunc = func(row func(cells ...any))

func oneRow(cells ...any) rowsFunc { return func(row func(...any)) { row(cells...) } }

// withoutLineBreaks keeps a cell's text from forging a row.
var withoutLineBreaks = strings.NewReplacer("\n", " ", "\r", " ")

// table prints rows under a heading, one line for each row. If a terminal is too narrow for all columns, it prints the
// remaining columns as further tables below.
func table(w io.Writer, heading string, rows rowsFunc) error {
	t := [][]string{strings.Split(heading, "\t")}
	rows(func(cells ...any) {
		r := make([]string, len(t[0]))
		for i := range min(len(cells), len(r)) {
			r[i] = withoutLineBreaks.Replace(fmt.Sprint(cells[i]))
		}
		t = append(t, r)
	})
	_, err := io.WriteString(w, layOut(t, console.Width(w)))
	return err
}

// gap is the number of spaces between two columns.
const gap = 2

// layOut formats a table. Its first row is the heading. A width of 0 means no limit.
func layOut(t [][]string, width int) string {
	widths, all := make([]int, len(t[0])), -gap
	for i := range widths {
		for _, r := range t {
			widths[i] = max(widths[i], utf8.RuneCountInString(r[i]))
		}
		all += widths[i] + gap
	}
	var b strings.Builder
	if width == 0 || all <= width || len(widths) == 1 {
		printColumns(&b, t, widths, 0, 0, len(widths))
		return b.String()
	}
	keys := keysOf(t)
	left := 0
	for _, n := range widths[:keys] {
		left += n + gap
	}
	for from := keys; from < len(widths); {
		to, used := from, left
		for to < len(widths) && (to == from || used+widths[to] <= width) {
			used += widths[to] + gap
			to++
		}
		if from > keys {
			b.WriteByte('\n')
		}
		if to == from+1 { // a single column can be too wide for the terminal
			widths[from] = min(widths[from], max(width-left, console.MinWidth/2))
		}
		printColumns(&b, t, widths, keys, from, to)
		from = to
	}
	return b.String()
}

// keysOf returns how many leading columns identify a row. Each part of a split table repeats them. At least one column
// is not among them.
func keysOf(t [][]string) int {
	least := 1
	if t[0][0] == "TENANT" && len(t[0]) > 2 {
		least = 2 // always with the function, also if each tenant has only one
	}
	for n := least; n < len(t[0])-1; n++ {
		seen := map[string]bool{}
		for _, r := range t {
			seen[strings.Join(r[:n], "\t")] = true
		}
		if len(seen) == len(t) {
			return n
		}
	}
	return least
}

// printColumns prints the first keys columns, and those from from up to to. Text that is too long for its column
// continues in the next line.
func printColumns(b *strings.Builder, t [][]string, widths []int, keys, from, to int) {
	var cols []int
	for i := range widths {
		if i < keys || i >= from && i < to {
			cols = append(cols, i)
		}
	}
	for _, r := range t {
		for line, more := 0, true; more; line++ {
			more = false
			var s strings.Builder
			for at, i := range cols {
				cell := []string{r[i]}
				if utf8.RuneCountInString(r[i]) > widths[i] {
					cell = console.Wrap(r[i], widths[i])
				}
				text := ""
				if line < len(cell) {
					text = cell[line]
				}
				more = more || line+1 < len(cell)
				if s.WriteString(text); at < len(cols)-1 {
					s.WriteString(strings.Repeat(" ", max(widths[i]-utf8.RuneCountInString(text), 0)+gap))
				}
			}
			b.WriteString(s.String() + "\n")
		}
	}
}

// addOutput adds the flag -o and its shell completion. checkOutput checks its value.
func addOutput(cmd *cobra.Command, output *string) {
	if cmd.Annotations[withCSV] != "" {
		cmd.Flags().StringVarP(output, "output", "o", "table", "output format: table, json or csv")
		complete(cmd, "output", "table", "json", "csv")
		return
	}
	cmd.Flags().StringVarP(output, "output", "o", "table", "output format: table or json")
	complete(cmd, "output", "table", "json")
}

func checkOutput(output string) error {
	if output != "table" && output != "json" {
		return usage("--output %q: want table or json", output)
	}
	return nil
}

// show prints v as JSON or as a table, as the value of -o says.
func show(cmd *cobra.Command, output string, v any, heading string, rows rowsFunc) error {
	if output == "json" {
		return writeJSON(cmd.OutOrStdout(), v)
	}
	return table(cmd.OutOrStdout(), heading, rows)
}

// showText is show for output that is no table.
func showText(cmd *cobra.Command, output string, v any, text string) error {
	if output == "json" {
		return writeJSON(cmd.OutOrStdout(), v)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}

// short returns the first 12 characters of a digest. A scheduler that has not learned anything yet has no digest.
func short(digest string) string { return digest[:min(12, len(digest))] }

func ms(x float64) string { return fmt.Sprintf("%.1f", x) }

func writeJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

func writeJSONLine(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }
