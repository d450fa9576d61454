package daemons_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestDeletedFunctionsLeaveNoFilesOnNodes(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "f.wasm")
	const module = "\x00asm\x01\x00\x00\x00" + // a command that does nothing
		"\x01\x04\x01\x60\x00\x00\x03\x02\x01\x00\x07\x0a\x01\x06_start\x00\x00\x0a\x04\x01\x02\x00\x0b"
	if err := os.WriteFile(file, []byte(module), 0o600); err != nil {
		t.Fatal(err)
	}
	_, c := up(ctx, t, dir)
	digest := artifact(ctx, t, c, file)
	if _, err := c.Deploy(ctx, client.Function{Name: "f", Runtime: api.RuntimeWasm, Artifact: digest}, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Invoke(ctx, client.Invocation{Function: "f"}); err != nil {
		t.Fatal(err)
	}
	files := func() []string {
		artifacts, _ := filepath.Glob(filepath.Join(dir, "nodes/*/artifacts", digest)) // the patterns are valid
		code, _ := filepath.Glob(filepath.Join(dir, "nodes/*/wasm/code", digest))
		return append(artifacts, code...)
	}
	if len(files()) < 2 {
		t.Fatalf("after a call, nodes have only %v", files())
	}
	if err := c.Delete(ctx, "f"); err != nil {
		t.Fatal(err)
	}
	polltest.NoError(t, "the files are removed", func() error {
		if left := files(); len(left) > 0 {
			return fmt.Errorf("nodes still have %v", left)
		}
		return nil
	})
}
