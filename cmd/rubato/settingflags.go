package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/internal/setting"
)

// settingFlag is the flag for a row of the table of settings.
type settingFlag struct {
	*setting.Setting
	set func(key, text string) error
}

func (f settingFlag) String() string        { return f.Default }
func (f settingFlag) Set(text string) error { return f.set(f.Key, text) }

// addSettingFlags adds the flags of these rows, except those with the keys in without. set gets each value.
func addSettingFlags(cmd *cobra.Command, set func(key, text string) error, rows []*setting.Setting, without ...string) {
	for _, s := range rows {
		if s.Help == "" || slices.Contains(without, s.Key) {
			continue
		}
		if f := cmd.Flags().VarPF(settingFlag{s, set}, s.Key, "", s.Help); s.Type() == "bool" {
			f.NoOptDefVal = "true"
		}
		if s.Choices != nil {
			complete(cmd, s.Key, s.Choices...)
		}
	}
}

func addNoCheck(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "no-check", false, setting.Find("no-check").Help)
}
