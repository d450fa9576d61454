//go:build unix

package dashboard

import (
	"os"
	"path/filepath"
	"testing"
)

func TestResumeKeepsOnlyAPrivateKeyOnItsPort(t *testing.T) {
	file := filepath.Join(t.TempDir(), "url")
	resume := func() *Dashboard {
		t.Helper()
		d, err := Resume(t.Context(), file, Deps{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = d.ln.Close() })
		return d
	}
	first := resume()
	_ = first.ln.Close()
	if second := resume(); second.URL() != first.URL() {
		t.Error("a restart has changed the URL")
	}
	third := resume()
	if third.key == first.key {
		t.Error("the key stays although its port is taken")
	}
	_ = third.ln.Close()
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	if resume().key == third.key {
		t.Error("the key stays although others could read it")
	}
}
