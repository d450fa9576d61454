package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestOtherSystemsListTheCommandsOfLinux(t *testing.T) {
	t.Parallel()
	linux, other := &cobra.Command{}, &cobra.Command{Use: "rubato"}
	addLinuxCommands(linux, os.Getenv)
	other.AddCommand(linuxCommands()...)
	other.SetOut(io.Discard)
	other.SetErr(io.Discard)
	for _, cmd := range linux.Commands() {
		other.SetArgs([]string{cmd.Name(), "add", "--data", "x"})
		stub, err := other.ExecuteC()
		if want := fmt.Sprintf(`"rubato %s" needs Linux`, cmd.Name()); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if !strings.HasPrefix(cmd.Short, strings.TrimSuffix(stub.Short, " (needs Linux)")) {
			t.Errorf("%s: described as %q, but on Linux as %q", cmd.Name(), stub.Short, cmd.Short)
		}
	}
	if got, want := len(linuxCommands()), len(linux.Commands()); got != want {
		t.Errorf("%d commands need Linux, want %d", got, want)
	}
}
