package compile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTypeScriptHandlerIsWarnedOfDecoratorMetadata(t *testing.T) {
	w := &workspace{project: t.TempDir()}
	settings := []byte(`{"compilerOptions": {"emitDecoratorMetadata": true}}`)
	if err := os.WriteFile(filepath.Join(w.project, "tsconfig.json"), settings, 0o600); err != nil {
		t.Fatal(err)
	}
	for entry, want := range map[string]int{"src/main.ts": 1, "dist/main.js": 0} {
		if got := (&bundle{entry: entry, export: ".handler"}).ignored(w); len(got) != want {
			t.Errorf("%s: warnings %q, want %d", entry, got, want)
		}
	}
}
