package setup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestIdentityIsTheKeyAndTheAddresses(t *testing.T) {
	files := func(key, address string) map[string][]byte {
		plan := "servers: [a]\nmachines: {a: {address: " + address + "}}"
		return map[string][]byte{identityKey: []byte(key), identityPlan: []byte(plan)}
	}
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, admin), 0o700))
	for name, text := range files("k", "10.0.0.1") {
		must(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	if !HasIdentity(dir, files("k", "10.0.0.1")) {
		t.Error("the cluster is not itself")
	}
	for _, other := range []map[string][]byte{files("l", "10.0.0.1"), files("k", "10.0.0.2"), nil} {
		if HasIdentity(dir, other) {
			t.Errorf("the cluster is %s", other)
		}
	}
}
