package catalog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// The entries and the snapshot that the first release wrote (commit 9486494) give the same catalog.
func TestFirstRelease(t *testing.T) {
	// That release validated commands before it wrote them, so no real log has these.
	invalid := []int{9, 10, 11}
	c := replay(t, "testdata/released", invalid)
	if f := c.Function("acme", "thumb"); len(f.Versions) != KeepVersions {
		t.Errorf("%+v", f)
	}
}

// So do those of version 2 (commit 8f099898).
func TestVersion2Stays(t *testing.T) {
	f := replay(t, "testdata/version2", nil).Function("acme", "Thumb")
	if len(f.Versions) != 2 || len(f.Aliases) != 1 || f.Current().Handler != "app.run" {
		t.Errorf("%+v", f)
	}
}

// replay applies the entries in a directory, and compares the result with its snapshot.
func replay(t *testing.T, dir string, skipped []int) *Catalog {
	t.Helper()
	entries, err := os.ReadFile(dir + "/commands.hex")
	if err != nil {
		t.Fatal(err)
	}
	snapshot, err := os.ReadFile(dir + "/snapshot")
	if err != nil {
		t.Fatal(err)
	}
	c := New()
	for i, line := range strings.Fields(string(entries)) {
		raw, err := hex.DecodeString(line)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(skipped, i) {
			continue
		}
		if r, err := c.ApplyEncoded(uint64(i+1), raw); err != nil || r.Code != api.CodeOK {
			t.Fatalf("entry %d: %v, %v", i+1, r.Err(), err)
		}
	}
	restored, err := Restore(bytes.NewReader(snapshot))
	if err != nil {
		t.Fatal(err)
	}
	if len(skipped) > 0 {
		c.chain = restored.chain
	}
	var ofLog, ofSnapshot bytes.Buffer
	_, logErr := c.Snapshot().WriteTo(&ofLog)
	_, snapshotErr := restored.Snapshot().WriteTo(&ofSnapshot)
	if err := errors.Join(logErr, snapshotErr); err != nil || !bytes.Equal(ofLog.Bytes(), ofSnapshot.Bytes()) {
		t.Errorf("the catalogs differ: %v\n%q\n%q", err, ofLog.Bytes(), ofSnapshot.Bytes())
	}
	return restored
}
