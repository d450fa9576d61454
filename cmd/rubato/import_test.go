package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/cli/importer"
)

func TestImportOverwritesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ol.yaml"), []byte("reuse-sandbox: false"), 0o644); err != nil {
		t.Fatal(err)
	}
	var printed, notes bytes.Buffer
	if err := runImport(&printed, io.Discard, dir, importer.Options{App: "first"}, true); err != nil {
		t.Fatal(err)
	}
	err := runImport(io.Discard, &notes, dir, importer.Options{App: "first"}, false)
	if err != nil || !strings.Contains(notes.String(), "reuse-sandbox") {
		t.Fatalf("%v: %s", err, &notes)
	}
	err = runImport(io.Discard, io.Discard, dir, importer.Options{App: "second"}, false)
	if err == nil || !strings.Contains(err.Error(), "app.yaml exists") {
		t.Errorf("a second import: %v", err)
	}
	if written, err := os.ReadFile(filepath.Join(dir, "app.yaml")); err != nil || string(written) != printed.String() {
		t.Errorf("got %q, %v; want %q", written, err, &printed)
	}
}
