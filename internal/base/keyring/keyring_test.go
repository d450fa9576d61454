package keyring

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestCiphertextIsBoundToKeyTenantAndName(t *testing.T) {
	old := Generate()
	ring := Generate().With(old)
	sealed := old[0].Seal("acme", "db", "hunter2")
	if got, err := ring.Open(old[0].ID, "acme", "db", sealed); got != "hunter2" || err != nil {
		t.Fatalf("got %q, %v", got, err)
	}
	if bytes.Contains(sealed, []byte("hunter2")) || bytes.Equal(sealed, old[0].Seal("acme", "db", "hunter2")) {
		t.Error("the ciphertext reveals the value")
	}
	for _, c := range [][3]string{{old[0].ID, "evil", "db"}, {old[0].ID, "acme", "x"}, {ring[0].ID, "acme", "db"}} {
		if got, err := ring.Open(c[0], c[1], c[2], sealed); err == nil {
			t.Errorf("%v decrypts %q", c, got)
		}
	}
	if _, err := Generate().Open(old[0].ID, "acme", "db", sealed); !errors.Is(err, ErrNoKey) {
		t.Errorf("another ring: %v", err)
	}
}

func TestKeyFile(t *testing.T) {
	path, ring := filepath.Join(t.TempDir(), File), Generate().With(Generate())
	if got, err := Read(path); len(got) != 0 || err != nil {
		t.Fatalf("without a file: %v, %v", got, err)
	}
	if err := ring.Write(path); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(path); !slices.Equal(got.IDs(), ring.IDs()) {
		t.Errorf("read %v, %v; want %v", got, err, ring)
	}
	inBase64, inHex := strings.Repeat("A", 43)+"=", strings.Repeat("0", 64)
	if got, err := Parse([]byte("\ufeff# one key\r\n" + inBase64 + "\r\n" + inHex)); len(got) != 1 {
		t.Errorf("got %v, %v", got, err)
	}
	for text, want := range map[string]string{"": "no key", "#\nhunter2": "line 2", "\xff\xfeA\x00": "line 1"} {
		_, err := Parse([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("# comment\n" + strings.Repeat("0", 64)))
	f.Fuzz(func(t *testing.T, text []byte) {
		if ring, err := Parse(text); err == nil {
			if again, err := Parse(ring.Text()); !slices.Equal(again.IDs(), ring.IDs()) {
				t.Errorf("wrote %v, read %v, %v", ring, again, err)
			}
		}
	})
}
