package main

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func TestOnlyAVersionThatStartsReplacesTheOldOne(t *testing.T) {
	t.Parallel()
	shop := progtest.Zip(t, "server", progtest.Function(t, "cmd/rubato/testdata/server"))
	expect := func(code int, want string, args ...string) {
		t.Helper()
		if out, errs, got := asTenant(t, "check", args...); got != code || !strings.Contains(out+errs, want) ||
			strings.Contains(errs, "not tested") != strings.Contains(want, "not tested") {
			t.Fatalf("%q: exit code %d, want %d and %q in\n%s%s", args, got, code, want, out, errs)
		}
	}
	// The versions differ only in a variable, so that nothing but their settings tells their sandboxes apart.
	const command = `test "$OK" || { echo no database; exit 1; }; exec ./server`
	deploy := []string{"deploy", "shop", shop, "--command", command}
	expect(3, "output of the new version:\nno database\n", deploy...)
	expect(1, "no function", "functions", "shop")
	expect(0, "shop      1", append(deploy, "--env", "OK=1")...)

	c, err := client.New([]string{gateway}, client.WithTenant("check"))
	if err != nil {
		t.Fatal(err)
	}
	call := func() (startType string) {
		r, err := c.Invoke(t.Context(), client.Invocation{Function: "shop"})
		if err != nil {
			t.Error(err)
			return ""
		}
		return r.Header.Get("X-Start-Type")
	}
	ctx, stop := context.WithCancel(t.Context())
	var caller sync.WaitGroup
	defer caller.Wait()
	defer stop()
	caller.Go(func() {
		for ctx.Err() == nil && !t.Failed() {
			call()
		}
	})
	expect(3, "was not deployed, because it did not start on node", append(deploy, "--env", "OK=")...)
	expect(0, "shop      2", append(deploy, "--env", "OK=2")...)
	// It accepts a connection, and only then fails to load.
	expect(3, "exited right after it had begun to listen", "deploy", "shop", shop, "--command", "./server --exit")
	stop()
	caller.Wait()
	expect(0, "shop      3", "rollback", "shop")
	if start := call(); start != "warm" {
		t.Errorf("the first call of a checked version starts %s", start)
	}

	expect(0, "shop      4", append(deploy, "--env", "OK=", "--no-check")...)
	expect(0, "accepted no connection in time", "deploy", "slow", shop, "--command", "./server --hang",
		"--run-timeout", "1s")
	expect(0, "not tested: two versions cannot listen", append(deploy, "--network", "host", "--port", "1")...)
	expect(0, "not tested: zone nowhere: ", append(deploy, "--port", "0", "--only-zone", "nowhere")...)
}

func TestOtherFunctionsAreCheckedIfTheyReplaceAVersion(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"broken": "#!/bin/sh\necho no library\nexit 1\n"})
	for _, want := range []int{0, 3} {
		if _, errs, code := asTenant(t, "check", "deploy", "script", filepath.Join(dir, "broken")); code != want {
			t.Fatalf("exit code %d, want %d: %s", code, want, errs)
		}
	}
}

func TestStartCheckWarnsOfNearlyFullMemory(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"app.py": `
def used_mb() -> int:
    with open("/proc/self/status") as status:
        return int(status.read().split("RssAnon:")[1].split()[0]) >> 10
model = b"x" * (110 - used_mb() << 20)
def handler(event: object, context: object) -> None: pass
`})
	for _, memory := range []string{"256", "128"} {
		_, errs, code := asTenant(t, "full", "deploy", "model", dir, "--memory", memory)
		if code != 0 || strings.Contains(errs, "before its first call") != (memory == "128") {
			t.Errorf("%s MB: exit code %d: %s", memory, code, errs)
		}
	}
}
