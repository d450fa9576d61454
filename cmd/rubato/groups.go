package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// groups are the commands as the help of rubato lists them. Others, like help, come last.
var groups = []struct {
	title    string
	commands []string
}{
	{"Start a cluster", []string{"up", "init", "site", "doctor", "backup", "restore"}},
	{"Functions and calls", []string{
		"examples", "deploy", "functions", "invoke", "result", "cancel", "logs", "prewarm", "versions", "publish",
		"alias", "rollback", "delete",
	}},
	{"Input objects", []string{"put", "get", "objects", "rm"}},
	{"See and change what the scheduler does", []string{
		"dashboard", "nodes", "zones", "tenants", "tail", "explain", "model", "policy", "flush", "drain",
	}},
	{"Compare and simulate", []string{"demo", "sim", "record", "bench", "lab"}},
	{"Single daemons, for clusters with their own NATS and etcd", []string{"global", "zone", "node"}},
}

// elsewhere has names of commands in other tools, and what they are called here.
var elsewhere = map[string]string{
	"start": "up", "dev": "up", "serve": "up", "status": "doctor", "health": "doctor", "check": "doctor",
	"ls": "functions", "list": "functions", "ps": "functions", "function": "functions", "describe": "functions",
	"create": "deploy", "update": "deploy", "apply": "deploy", "push": "deploy",
	"run": "invoke", "call": "invoke", "exec": "invoke", "remove": "delete", "undeploy": "delete",
	"top": "nodes", "upload": "put", "download": "get", "history": "versions", "undo": "rollback",
	"ui": "dashboard", "web": "dashboard", "gui": "dashboard", "console": "dashboard",
	"cordon": "drain", "uncordon": "drain",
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
