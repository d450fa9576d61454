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

func TestDecoratorMetadataIsInherited(t *testing.T) {
	const on = `{"compilerOptions": {"emitDecoratorMetadata": true, /* for TypeORM */}}`
	for settings, want := range map[string]int{
		"\ufeff" + on:                         1,
		`{"extends": "../on.json"}`:           1,
		`{"extends": "@shop/config"}`:         1,
		`{"extends": "@shop/config/nest"}`:    1,
		`{"extends": ["../off", "../on"]}`:    1,
		`{"extends": ["../on", "../off"]}`:    0,
		`{"extends": ["./tsconfig", "none"]}`: 0,
		`{/* "extends": "../on" */}`:          0,
	} {
		root := write(t, t.TempDir(), map[string]string{
			"app/tsconfig.json": settings,
			"on.json":           on,
			"off.json":          `{"extends": "./on", "compilerOptions": {"emitDecoratorMetadata": false}}`,

			"node_modules/@shop/config/tsconfig.json": `{"extends": "./nest.json"}`,
			"node_modules/@shop/config/nest.json":     on,
		})
		w := &workspace{project: filepath.Join(root, "app")}
		if got := (&bundle{entry: "main.ts", export: ".handler"}).ignored(w); len(got) != want {
			t.Errorf("%s: warnings %q, want %d", settings, got, want)
		}
	}
}
