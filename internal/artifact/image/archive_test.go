package image

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRelativeToLeavesRegistriesAlone(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{"saved", "oci/" + layoutMarker, "nginx/nginx.conf"} {
		file = filepath.Join(dir, file)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for ref, want := range map[string]string{
		"saved": dir + "/saved", "oci:v1": dir + "/oci:v1", "./missing.tar:v1": dir + "/missing.tar:v1", "-": dir + "/-",
		"/a.tar": "/a.tar", "nginx": "nginx", "nginx:stable": "nginx:stable", "example.org:5000/a": "example.org:5000/a",
	} {
		if got := RelativeTo(dir, ref); filepath.ToSlash(got) != filepath.ToSlash(want) {
			t.Errorf("%s: got %s, want %s", ref, got, want)
		}
	}
}
