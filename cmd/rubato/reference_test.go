package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rubato-faas/rubato/internal/base/console"
)

var update = flag.Bool("update", false, "rewrite the command reference")

const (
	referenceFile    = "../../docs/reference/commands.md"
	referenceCommand = "go test ./cmd/rubato -run TestCommandReference -update"
	referenceWidth   = 100
)

func TestCommandReference(t *testing.T) {
	var read []string
	root := newRoot(func(name string) string {
		read = append(read, name)
		return ""
	})
	want := reference(root)
	for _, name := range read {
		if !strings.Contains(want, "| `"+name+"` |") {
			t.Errorf("referenceIntro does not list the environment variable %s", name)
		}
	}
	if *update {
		if err := os.WriteFile(referenceFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(referenceFile); err != nil || string(got) != want {
		t.Errorf("%s is stale (read error: %v): run %s", referenceFile, err, referenceCommand)
	}
}

// referenceIntro has what the command tree does not know. A tilde stands for a backquote.
const referenceIntro = `# Command reference

Generated from the help texts by ~` + referenceCommand + `~.
Do not edit. ~rubato COMMAND --help~ prints the same text.

See also: [exit codes](#exit-codes), [environment variables](#environment-variables),
[connection flags](#connection-flags) and [shell completion](#shell-completion).
%s
## Exit codes

| Code | Meaning |
|---|---|
| 0 | Success |
| 1 | Error; for ~rubato doctor~, also a problem or a warning |
| 2 | Usage error: unknown command, or invalid flag, argument or configuration |
| 3 | The called function failed, or a new version failed to start |

Results go to standard output. Errors, warnings and progress go to standard error. In scripts, use
~-o json~ (~--output json~) instead of the default, ~table~.

## Environment variables

Flags take precedence over environment variables.

| Variable | Sets |
|---|---|
| ~RUBATO_SERVER~ | ~--server~, except for ~rubato bench invoke~ |
| ~RUBATO_TOKEN~ | ~--token~ |
| ~RUBATO_TOKEN_COMMAND~ | Without a token: a command that [prints one](../guides/tokens.md#use-an-id-token) |
| ~RUBATO_TENANT~ | ~--tenant~ |
| ~RUBATO_CA~ | ~--ca~ |
| ~RUBATO_SITE_*~, ~RUBATO_GLOBAL_*~, ~RUBATO_ZONE_*~, ~RUBATO_NODE_*~ | The [settings](settings.md) of that daemon |

## Connection flags

Commands that call a gateway accept these flags.

%s
## Shell completion

~rubato completion SHELL~ prints a completion script for bash, zsh, fish or powershell.
~rubato completion SHELL --help~ explains how to install it.
`

// reference renders the command tree as Markdown, in the order of the root's help.
func reference(root *cobra.Command) string {
	var contents, body strings.Builder
	for _, g := range append(slices.Clone(root.Groups()), &cobra.Group{}) {
		title := cmp.Or(g.Title, "Other commands")
		fmt.Fprintf(&contents, "\n| %s | | |\n|---|---|---|\n", title)
		fmt.Fprintf(&body, "\n## %s\n", title)
		for _, top := range grouped(root, g.ID) {
			var links []string // to the command, and then to its subcommands
			each(top, func(cmd *cobra.Command) {
				if cmd.Hidden {
					return
				}
				anchor := strings.ReplaceAll(cmd.CommandPath(), " ", "-")
				links = append(links, fmt.Sprintf("[`%s`](#%s)", cmd.Name(), anchor))
				body.WriteString(commandSection(cmd))
			})
			if len(links) > 0 {
				fmt.Fprintf(&contents, "| %s | %s | %s |\n", links[0], top.Short, strings.Join(links[1:], ", "))
			}
		}
	}
	client, _, _ := root.Find([]string{"nodes"}) // the command exists
	connection := flagTable(client.Flags(), isConnectionFlag)
	return fmt.Sprintf(strings.ReplaceAll(referenceIntro, "~", "`"), &contents, connection) + body.String()
}

func isConnectionFlag(f *pflag.Flag) bool {
	_, marked := f.Annotations[connectionFlag]
	return marked
}

// isOutputFlag reports whether a flag is the usual --output, which referenceIntro describes.
func isOutputFlag(f *pflag.Flag) bool { return f.Usage == "output format: table or json" }

func commandSection(cmd *cobra.Command) string {
	var b strings.Builder
	use := cmd.UseLine()
	if !cmd.Runnable() {
		use = cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(&b, "\n### %s\n\n```text\n%s\n```\n", cmd.CommandPath(), use)
	for p := range strings.SplitSeq(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n") {
		if strings.HasPrefix(p, " ") {
			fmt.Fprintf(&b, "\n```text\n%s\n```\n", unindent(p))
		} else {
			lines := console.Wrap(markdown(strings.Join(strings.Fields(p), " ")), referenceWidth)
			fmt.Fprintf(&b, "\n%s\n", strings.Join(lines, "\n"))
		}
	}
	if cmd.HasExample() {
		fmt.Fprintf(&b, "\n```sh\n%s\n```\n", unindent(cmd.Example))
	}
	// The flags for a daemon's settings have defaults that depend on the machine, and a page of their own.
	daemon := cmd.Flags().Lookup("print-config") != nil
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlagSet(cmd.LocalFlags())
	flags.AddFlagSet(cmd.InheritedFlags())
	if table := flagTable(flags, func(f *pflag.Flag) bool {
		return !isConnectionFlag(f) && !isOutputFlag(f) && !daemon
	}); table != "" {
		fmt.Fprintf(&b, "\n%s", table)
	}
	if daemon {
		b.WriteString("\nAccepts `--config`, `--print-config`, `--validate` and every [setting](settings.md) as a " +
			"flag.\n")
	}
	var shared []string
	if f := flags.Lookup("output"); f != nil && isOutputFlag(f) {
		shared = append(shared, "[`-o`](#exit-codes)")
	}
	if f := flags.Lookup("timeout"); f != nil && isConnectionFlag(f) {
		shared = append(shared, "[connection flags](#connection-flags)")
	}
	if len(shared) > 0 {
		fmt.Fprintf(&b, "\nAccepts %s.", strings.Join(shared, " and "))
		if cmd.Annotations[noTimeout] != "" {
			b.WriteString(" `--timeout` defaults to 0 (none).")
		}
		b.WriteString("\n")
	}
	return b.String()
}

// localDefaults describes the defaults that depend on the machine, by flag name.
var localDefaults = map[string]string{
	"functions": "`functions` next to the binary, if it exists",
	"cache":     "`$TMPDIR/rubato-experiments`",
}

// flagTable lists the selected flags. It returns "" if there are none.
func flagTable(flags *pflag.FlagSet, selected func(*pflag.Flag) bool) string {
	var rows strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || !selected(f) {
			return
		}
		name, about := describeFlag(f)
		value := ""
		if local, ok := localDefaults[f.Name]; ok && f.Value.Type() == "string" {
			value = " (default: " + local + ")"
		} else if hasDefault(f) {
			value = " (default: `" + strings.Trim(f.DefValue, "[]") + "`)"
		}
		fmt.Fprintf(&rows, "| `%s` | %s%s |\n", strings.TrimSpace(name), markdown(about), value)
	})
	if rows.Len() == 0 {
		return ""
	}
	return "| Flag | Description |\n|---|---|\n" + rows.String()
}

// codeSpan matches what Markdown should show as code: quoted commands, flags, variables, URLs, and words with
// characters that it would interpret.
var codeSpan = regexp.MustCompile(`"(?:rubato|docker|go tool) [^"]*"|\B--?[a-z][a-z0-9-]*(?:=\w+)?|` +
	`\$?\b(?:RUBATO_\w*|PORT)\b|(?:https?|nats)://[^\s,]*[^\s,.]|[\w.-]*[*<](?:[\w./>-]*\w)?`)

// markdown formats a line of help text.
func markdown(text string) string {
	return codeSpan.ReplaceAllStringFunc(text, func(s string) string { return "`" + strings.Trim(s, `"`) + "`" })
}

func unindent(text string) string {
	return strings.ReplaceAll(strings.TrimPrefix(text, "  "), "\n  ", "\n")
}
