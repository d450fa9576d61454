package image

import "testing"

func TestPathsOfWindowsAreNotSentToARegistry(t *testing.T) {
	for ref, want := range map[string][2]string{
		`C:\images\shop`: {`C:\images\shop`}, `C:\shop.tar:shop:1`: {`C:\shop.tar`, "shop:1"},
		"d:/oci:v1": {"d:/oci", "v1"}, `out\oci:v1`: {`out\oci`, "v1"}, `\\host\share\oci`: {`\\host\share\oci`},
		"c:latest": {}, "c:5000/shop": {},
	} {
		path, tag, local := localPath(ref)
		if local != (want[0] != "") || local && [2]string{path, tag} != want {
			t.Errorf("%s: got %q, %q, local %v; want %q", ref, path, tag, local, want)
		}
	}
}
