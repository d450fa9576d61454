// Package bystanders checks on live clusters that the rules against overload and hangs do not harm healthy callers. It
// has only tests, for what the simulator cannot express, such as nested calls, backlogs on disk and long polls. They
// judge by counts and by ratios within a run. `make bystanders` runs them, and CONTRIBUTING.md lists the scenarios.
package bystanders
