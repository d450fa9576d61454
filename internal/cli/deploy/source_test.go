package deploy

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/cli/manifest"
)

func TestErrorsAreAtTheLineOfTheirKey(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "f.sh"), []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	const function = "app: a\nfunctions:\n  f:\n    path: f.sh\n    memory: 64\n    public: true\n    "
	const schedule = "app: a\nschedules:\n  s:\n    cron: '@daily'\n    function: f\n    overlap: true\n    "
	for _, text := range []string{
		function + "run-timeout: 0s", function + "only-zone: A/B", function + "max-age: 99d", function + "cors-origin: a",
		function + "port: 99999\n    web: true", function + "single-server: true", function + "layer: missing",
		function + "runtime: cobol", function + "s3: http://minio", function + "affinity-from: nowhere",
		function + "install: true", function + "interpreter-version: '22'", function + "env: {PORT 1: a, '': b}",
		schedule + "time-zone: Mars", schedule + "path: relative", schedule + "zone: A/B", schedule + "method: GET",
	} {
		if err := os.WriteFile(filepath.Join(dir, AppFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		d := &Deployer{}
		file, err := d.Read(t.Context(), Source{File: dir},
			func(ctx context.Context, at Location, file *manifest.File, fn *manifest.Function) *Package {
				return d.Pack(ctx, at, file, fn)
			})
		if err != nil {
			t.Fatal(err)
		}
		if err := file.Err(); err == nil || strings.Count(err.Error(), AppFile+":7:") != strings.Count(err.Error(), "\n") {
			t.Errorf("want errors only in line 7, %q: %v", strings.Split(text, "\n")[6], err)
		}
	}
}
