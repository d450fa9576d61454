package imagestore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func TestRestoredFilesAreNewer(t *testing.T) {
	t.Parallel()
	s, past := newStore(t), time.Unix(1e9, 0)
	for _, step := range []struct {
		name        string
		version     uint64
		page, newer string
	}{
		{"the first version", 1, "good", "app.py logo page"},
		{"an update", 2, "bad", "page"},
		{"a rollback", 3, "good", "page"},
		{"a published version", 2, "bad", ""},
		{"another sandbox", 3, "good", ""},
		{"new settings", 4, "good", ""},
		{"a rollback of a version that ran elsewhere", 6, "good", "logo page"},
		{"an update of a version that ran elsewhere", 8, "broken", "logo page"},
		{"a rollback after a failed start check", 8, "good", "logo page"},
	} {
		files := []zipFile{{"app.py", "", 0o644}, {"logo", "", 0o644}, {"page", step.page, 0o644}}
		fn, artifact := zipped(t, files...)
		fn.Version, fn.Web = step.version, &api.Web{}
		f, err := s.Open(t.Context(), fn, artifact, Access{ReadOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		var newer []string
		for _, file := range files {
			path := filepath.Join(f.Root, file.name)
			if st, err := os.Stat(path); err == nil && st.ModTime().After(past) {
				newer = append(newer, file.name)
			}
			if err := os.Chtimes(path, past, past); err != nil {
				t.Fatal(err)
			}
		}
		s.Release(&f)
		if got := strings.Join(newer, " "); got != step.newer {
			t.Errorf("%s: %q are newer, want %q", step.name, got, step.newer)
		}
	}
}
