package catalogcache

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// The catalog.json of every release is read, and written again with the same content.
func TestCatalogFilesOfReleases(t *testing.T) {
	files, err := filepath.Glob("../../../test/releases/testdata/*/catalog.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no samples: %v", err)
	}
	for _, file := range files {
		stored, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		f, err := parse(stored)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		again, err := json.Marshal(f)
		if err != nil {
			t.Fatal(err)
		}
		var want, got any
		if json.Unmarshal(stored, &want) != nil || json.Unmarshal(again, &got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", file, again, stored)
		}
	}
}
