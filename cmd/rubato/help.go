package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/internal/base/console"
)

// help prints a command's help within the terminal's width. Examples are not wrapped, so that they can be copied.
func help(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	width := cmp.Or(console.Width(w), console.DefaultWidth)
	fmt.Fprintf(w, "%s\n\nUsage:\n", flow(cmp.Or(cmd.Long, cmd.Short), width))
	if _, alone := cmd.Annotations[groupOnly]; cmd.Runnable() && !alone {
		fmt.Fprintf(w, "  %s\n", cmd.UseLine())
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(w, "  %s COMMAND\n", cmd.CommandPath())
	}
	if cmd.HasExample() {
		fmt.Fprintf(w, "\nExamples:\n%s\n", cmd.Example)
	}
	if cmd.HasAvailableSubCommands() {
		for _, g := range cmd.Groups() {
			fmt.Fprintf(w, "\n%s:\n", g.Title)
			commands(w, grouped(cmd, g.ID), width)
		}
		if rest := grouped(cmd, ""); len(rest) > 0 {
			title := "Commands"
			if len(cmd.Groups()) > 0 {
				title = "Other commands"
			}
			fmt.Fprintf(w, "\n%s:\n", title)
			commands(w, rest, width)
		}
	}
	if cmd.HasAvailableLocalFlags() {
		printFlags(w, cmd, width)
	}
	if rows := flagRows(cmd.LocalFlags(), true); len(rows) > 0 {
		fmt.Fprint(w, "\nConnection flags:\n")
		columns(w, rows, width)
	}
	if cmd.HasAvailableInheritedFlags() {
		fmt.Fprint(w, "\nGlobal flags:\n")
		columns(w, flagRows(cmd.InheritedFlags(), false), width)
	}
	if cmd.HasAvailableSubCommands() {
		more := fmt.Sprintf(`Run "%s COMMAND --help" for details on a command.`, cmd.CommandPath())
		fmt.Fprintf(w, "\n%s\n", flow(more, width))
	}
}

// flagGroup is a heading in the help of a command with many flags. names are separated by spaces.
type flagGroup struct{ title, names string }

// flagGroups are by the command's path. Flags that they omit follow them.
var flagGroups = map[string][]flagGroup{"rubato deploy": {
	{"Common flags", "build install env env-file secret memory run-timeout public image example"},
	{"How the code starts", "runtime handler web command port layer arch concurrency single-server batching"},
	{"Builds", "build-command build-output build-external build-format legacy-bundle install-scripts " +
		"interpreter-version"},
	{"Function URL", "route event-format event-header cors-origin cors-credentials caller-header path-prefix"},
	{"Access and isolation", "calls s3 network isolation"},
	{"Scheduling", "min-warm max-running deadline share only-zone anywhere tag accelerator affinity-from idempotent " +
		"price-weight miss-weight no-delay no-prewarm no-replace no-sketch eager-forwarding forward-first-calls " +
		"finish-abandoned"},
	{"Asynchronous calls", "retries retry-delay max-age on-success on-failure then"},
}}

func printFlags(w io.Writer, cmd *cobra.Command, width int) {
	rest, title := flagRows(cmd.LocalFlags(), false), "Flags"
	for _, g := range flagGroups[cmd.CommandPath()] {
		var rows [][2]string
		for name := range strings.FieldsSeq(g.names) {
			i := slices.IndexFunc(rest, func(row [2]string) bool {
				return slices.Contains(strings.Fields(row[0]), "--"+name)
			})
			rows = append(rows, rest[i])
			rest = slices.Delete(rest, i, i+1)
		}
		fmt.Fprintf(w, "\n%s:\n", g.title)
		columns(w, rows, width)
		title = "Other flags"
	}
	fmt.Fprintf(w, "\n%s:\n", title)
	columns(w, rest, width)
}

func commands(w io.Writer, list []*cobra.Command, width int) {
	var rows [][2]string
	for _, c := range list {
		rows = append(rows, [2]string{c.Name(), c.Short})
	}
	columns(w, rows, width)
}

// connectionFlag marks flags that say how to reach the cluster. Many commands have them, so help lists them last.
const connectionFlag = "reaches"

// flagRows returns the names of flags and their descriptions: of those that reach the cluster, or of all others.
// Boolean flags have no placeholder for a value.
func flagRows(flags *pflag.FlagSet, reach bool) (rows [][2]string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, marked := f.Annotations[connectionFlag]; f.Hidden || marked != reach {
			return
		}
		name, about := describeFlag(f)
		if hasDefault(f) {
			about += " (default " + strings.ReplaceAll(f.DefValue, ",", ", ") + ")" // spaces let a long list wrap
		}
		rows = append(rows, [2]string{name, about})
	})
	return rows
}

// describeFlag returns a flag's names with the placeholder for its value, and its description.
func describeFlag(f *pflag.Flag) (name, about string) {
	name = "    --" + f.Name
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", --" + f.Name
	}
	kind, about := pflag.UnquoteUsage(f)
	kind = strings.TrimSuffix(kind, "Array") // the flag is repeated, with one value each time
	if f.Value.Type() != "bool" && kind != "" {
		name += " " + kind
	}
	return name, about
}

// hasDefault reports whether a flag's default is not the zero value.
func hasDefault(f *pflag.Flag) bool {
	return !slices.Contains([]string{"", "0", "0s", "[]", "false"}, f.DefValue)
}

// columns prints a list of names with their descriptions beside them.
func columns(w io.Writer, rows [][2]string, width int) {
	left := 0
	for _, r := range rows {
		left = max(left, len(r[0]))
	}
	left += len("  ") + len("  ")
	for _, r := range rows {
		for i, line := range console.Wrap(r[1], max(width-left, console.MinWidth/2)) {
			if i > 0 {
				r[0] = ""
			}
			fmt.Fprintf(w, "  %-*s%s\n", left-2, r[0], line)
		}
	}
}

// flow wraps a text. An empty line ends a paragraph. Lines that begin with a space or a tab are not wrapped.
func flow(text string, width int) string {
	var out, words []string
	end := func() {
		if len(words) > 0 {
			out, words = append(out, console.Wrap(strings.Join(words, " "), width)...), nil
		}
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if line != "" && line[0] != ' ' && line[0] != '\t' {
			words = append(words, line)
			continue
		}
		end()
		out = append(out, strings.TrimRight(line, " "))
	}
	end()
	return strings.Join(out, "\n")
}

// groups are the commands as the help of rubato lists them. Others, like help, come last.
var groups = []struct {
	title    string
	commands []string
}{
	{"Get started", []string{"up", "examples", "deploy", "invoke", "logs", "dashboard"}},
	{"Set up and maintain a cluster", []string{"init", "site", "doctor", "revoke", "backup", "restore"}},
	{"Deploy and call functions", []string{
		"dev", "apply", "functions", "result", "cancel", "prewarm", "limit",
		"restart", "private", "versions", "publish", "alias", "rollout", "rollback", "delete", "import",
	}},
	{"Run functions on a schedule", []string{"schedule", "schedules"}},
	{"Consume MQTT, Kafka and NATS", []string{"source"}},
	{"Manage secrets", []string{"secret", "secrets"}},
	{"Retry and chain asynchronous calls", []string{"async", "map", "group", "queue", "dead-letters"}},
	{"Manage tenants and access", []string{"tenant", "token", "issuer", "usage", "audit"}},
	{"Manage input objects", []string{"put", "get", "objects", "rm"}},
	{"Inspect and control scheduling", []string{
		"nodes", "llm", "zones", "tenants", "tail", "explain", "model", "policy", "flush", "drain",
	}},
	{"Benchmark and simulate", []string{"demo", "sim", "record", "bench", "lab"}},
	{"Run a single daemon (with external NATS and etcd)", []string{"global", "zone", "node"}},
}

// foreignCommands maps the commands of other tools to ours.
var foreignCommands = map[string]string{
	"start": "up", "watch": "dev", "serve": "up", "status": "doctor", "health": "doctor", "check": "doctor",
	"ls": "functions", "list": "functions", "ps": "functions", "function": "functions", "describe": "functions",
	"create": "deploy", "update": "deploy", "push": "deploy",
	"run": "invoke", "call": "invoke", "exec": "invoke", "remove": "delete", "undeploy": "delete",
	"top": "nodes", "upload": "put", "download": "get", "history": "versions", "undo": "rollback",
	"ui": "dashboard", "web": "dashboard", "gui": "dashboard", "console": "dashboard",
	"cordon": "drain", "uncordon": "drain", "models": "llm", "servers": "llm",
	"cron": "schedule", "crontab": "schedules", "tokens": "token", "issuers": "issuer",
	"sources": "source", "brokers": "source", "trigger": "source", "triggers": "source", "subscribe": "source",
}

// group assigns the commands to their groups.
func group(root *cobra.Command) {
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title})
		for _, c := range root.Commands() {
			if slices.Contains(g.commands, c.Name()) {
				c.GroupID = g.title
			}
		}
	}
}

// grouped returns the commands below cmd that belong to a group, in the order of the table.
func grouped(cmd *cobra.Command, id string) (out []*cobra.Command) {
	for _, c := range cmd.Commands() {
		if c.GroupID == id && (c.IsAvailableCommand() || c.Name() == "help") {
			out = append(out, c)
		}
	}
	for _, g := range groups {
		if g.title == id {
			slices.SortFunc(out, func(a, b *cobra.Command) int {
				return slices.Index(g.commands, a.Name()) - slices.Index(g.commands, b.Name())
			})
		}
	}
	return out
}
