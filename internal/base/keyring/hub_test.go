package keyring

import (
	"os"
	"path/filepath"
	"testing"
)

func TestHubKeysAreSeparate(t *testing.T) {
	ring, message := Generate(), []byte("m")
	old := NewHub(ring)
	rotated := NewHub(Generate()).With(old)
	signature := old.Sign(message)
	if !rotated.Verify(message, signature) || rotated.Verify([]byte("n"), signature) ||
		old.Verify(message, rotated.Sign(message)) || (Hub{}).Verify(message, Hub{}.Sign(message)) {
		t.Error("want only the message of a known key to verify")
	}
	sealed := old.Sealing()[0].Seal("t", "n", "v")
	if v, err := rotated.Sealing().Open(ring[0].ID, "t", "n", sealed); v != "v" {
		t.Errorf("opened %q, %v", v, err)
	}
	for name, r := range map[string]Ring{"the file's": ring, "the signing": old.signing} {
		if _, err := r.Open(ring[0].ID, "t", "n", sealed); err == nil {
			t.Errorf("%s key opens a sealed value", name)
		}
	}
}

func TestHubSourceKeepsTheLastGoodKey(t *testing.T) {
	s := HubSource{Path: filepath.Join(t.TempDir(), HubFile)}
	if key, err := s.Reload(); !key.Empty() || err != nil {
		t.Fatalf("without a file: %v, %v", key.IDs(), err)
	}
	if err := NewHub(Generate()).Write(s.Path); err != nil {
		t.Fatal(err)
	}
	if key, err := s.Reload(); key.Empty() {
		t.Fatalf("no key: %v", err)
	}
	if err := os.WriteFile(s.Path, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if key, err := s.Reload(); key.Empty() || err == nil {
		t.Errorf("during a copy: %v, %v", key.IDs(), err)
	}
}
