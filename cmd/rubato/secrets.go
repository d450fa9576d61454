package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

func newSecret(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "secret", Short: "Set, list or delete secrets",
		Long: `Secrets are passwords and keys that functions get as environment variables. They are stored
encrypted, and no command prints them. Anyone who may deploy can still read one, through a function.

"rubato deploy --secret" gives one to a function.`,
		Example: "  rubato secret set DB_PASSWORD\n  rubato deploy shop ./shop --secret DB_PASSWORD",
	}
	list := newSecrets(g)
	list.Use, list.Aliases, list.Example = "list", []string{"ls"}, "  rubato secret list"
	list.Long = `The same as "rubato secrets".`
	cmd.AddCommand(newSecretSet(g), list, newSecretDelete(g))
	return cmd
}

func newSecretSet(g *globals) *cobra.Command {
	var file string
	var raw, force bool
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Add a secret or change its value", Args: secretName,
		ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Read a value from standard input or --file, and store it encrypted. On a terminal, the command
prompts for one line and does not show it. The value is never an argument, because other users and the shell's
history would see it.

A value is text of up to 16 KiB. One trailing newline and a byte order mark are removed, CRLF becomes LF, and
UTF-16 with a byte order mark becomes UTF-8. --raw turns all that off. Empty values, NUL bytes and invalid
UTF-8 are rejected: encode binary data with base64.

A new value restarts the sandboxes that use it, including those of published versions. Running calls complete
with the old value. Warnings name the zones that cannot use the secret or have not confirmed the change.`,
		Example: "  rubato secret set DB_PASSWORD\n  openssl rand -hex 32 | rubato secret set SESSION_KEY\n" +
			"  rubato secret set SSH_KEY --file id_ed25519 --raw",
		RunE: func(cmd *cobra.Command, a []string) error {
			value, err := readSecret(cmd, a[0], file, raw)
			if err != nil {
				return err
			}
			return g.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				set := c.SetSecret
				if force {
					set = c.ForceSecret
				}
				s, err := set(ctx, a[0], value)
				if err != nil {
					return err
				}
				for _, w := range s.Warnings {
					fmt.Fprintln(cmd.ErrOrStderr(), "warning:", console.OneLine(w))
				}
				return show(cmd, g.output, s, secretsHeading, oneRow(secretRow(&s)...))
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&file, "file", input.Stdio, "file with the value (-: standard input)")
	f.BoolVar(&raw, "raw", false, "store the input unchanged, including a trailing newline")
	f.BoolVar(&force, "force", false, "after the cluster's key was lost: encrypt with the new key")
	return cmd
}

// secretName checks the arguments without quoting them, since people try to pass the value there.
func secretName(_ *cobra.Command, a []string) error {
	switch {
	case len(a) == 0:
		return usage("want the name of a secret, such as DB_PASSWORD")
	case len(a) > 1 || strings.Contains(a[0], "="):
		return usage("want only the name of a secret: a value comes from standard input or --file, never from an " +
			"argument, which other users and the shell's history can see")
	}
	return asUsage(api.CheckResourceName(api.KindSecret, a[0]))
}

func newSecretDelete(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Aliases: []string{"rm"}, Short: "Delete a secret", Args: secretName,
		ValidArgsFunction: g.secretNames,
		Long: `Delete a secret. This fails while a function's latest version, a published version or a source
uses it.`,
		Example: "  rubato secret delete DB_PASSWORD",
		RunE: g.run(func(ctx context.Context, _ *cobra.Command, c *client.Client, a []string) error {
			return c.DeleteSecret(ctx, a[0])
		}),
	}
}

func newSecrets(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "secrets", Short: "List secrets, without their values", Args: secretsArgs,
		Long: `List the tenant's secrets. Columns include:

  KEY      fingerprint of the key that encrypts it (see rubato doctor)
  USED BY  functions, and older published versions as NAME:VERSION, and sources`,
		Example: "  rubato secrets",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, _ []string) error {
			all, err := c.Secrets(ctx)
			if err != nil {
				return err
			}
			return show(cmd, g.output, all, secretsHeading, func(row func(...any)) {
				for i := range all {
					row(secretRow(&all[i])...)
				}
			})
		}),
	}
}

// secretsArgs does not quote arguments either: "rubato secrets set NAME=VALUE" is the command of other tools.
func secretsArgs(cmd *cobra.Command, a []string) error {
	if len(a) > 0 {
		return usage(`%q takes no arguments: use "rubato secret set NAME" or "rubato secret delete NAME"`,
			cmd.CommandPath())
	}
	return nil
}

const secretsHeading = "SECRET\tMODIFIED\tKEY\tUSED BY"

func secretRow(s *client.Secret) []any {
	return []any{s.Name, time.UnixMilli(s.ModifiedMs).Format(time.RFC3339), s.KeyID,
		cmp.Or(strings.Join(s.UsedBy, " "), "-")}
}

// variablesOf returns all variables of a function, with or without a secret. Use only their names.
func variablesOf(f *client.Function) map[string]string {
	all := map[string]string{}
	maps.Copy(all, f.Env)
	maps.Copy(all, f.Secrets)
	return all
}

func (g *globals) secretNames(cmd *cobra.Command, a []string, _ string) ([]string, cobra.ShellCompDirective) {
	return offer(g, cmd, a, "secrets", func(all []client.Secret) (names []string) {
		for i := range all {
			names = append(names, all[i].Name)
		}
		return names
	})
}
