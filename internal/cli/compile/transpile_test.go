//go:build unix

package compile

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// serve builds a server without installing, and returns what it prints beside its production dependencies.
func serve(t *testing.T, sources, installed files, legacy bool) (output string, made bundled) {
	t.Helper()
	needtest.Programs(t, "node")
	r := project(t, sources)
	b := choose(&r).(*bundle)
	b.legacy = legacy
	w := must(openWorkspace(t.Context(), &r, b))
	defer w.unlock()
	write(t, filepath.Join(w.project, nodeModules), installed)
	out := t.TempDir()
	made = must(b.write(w, out))
	for name, text := range installed {
		if made.Installs && b.node.needs(packageOf(name)) {
			write(t, filepath.Join(out, nodeModules), files{name: text})
		}
	}
	got, _ := exec.CommandContext(t.Context(), "node", filepath.Join(out, made.File)).CombinedOutput()
	return strings.TrimSpace(string(got)), made
}

func TestServerKeepsItsLayout(t *testing.T) {
	installed := files{
		"prod/part.js": `exports.part = "part"`, "prod/index.js": `exports.state = {n: 0}`,
		"dev/index.js": `require("prod").state.n++; exports.dev = require("./name")`, "dev/name.json": `"dev"`,
		"source/package.json": `{"main": "a.ts"}`, "source/a.ts": `export const sibling: string = "sibling"`,
		"modern/package.json": `{"type": "module", "exports": {"import": "./a.js"}}`,
		"modern/a.js":         `export default "modern"`,
	}
	for _, kind := range []string{"module", "commonjs"} {
		got, made := serve(t, files{
			"package.json": `{"type": "` + kind + `", "scripts": {"start": "tsx src/main.ts"},
				"dependencies": {"prod": "1", "source": "1", "modern": "1"}}`,
			"tsconfig.json": `{"compilerOptions": {"paths": {"@/*": ["./src/*"]}}}`,
			"src/main.ts": `#!/usr/bin/env tsx
				import {Order} from "@/models"; import {here} from "./models/place.ts"; import {dev} from "dev";
				import {state} from "prod"; import {part} from "prod/part"; import {sibling} from "source";
				import data from "./data.json" with {type: "json"}; import modern from "modern";
				const [file] = require("fs").readdirSync(new URL("routes", import.meta.url));
				import("./routes/" + file).then(route => console.log(Order.name, here, dev, state.n, part, sibling,
					data.a,
					modern, route.same === Order, 'from "./models/place"'));`,
			"src/data.json":       `{"a": 7}`,
			"src/models/index.ts": `import "dev"; export class Order { static all = [Order] }`,
			"src/models/place.ts": `export const here = require("path").basename(__dirname)`,
			"src/routes/a.ts":     `export {Order as same} from "../models/index.js"`,
			"src/a.test.ts":       `import "vitest"`,
		}, installed, false)
		if want := `Order models dev 1 part sibling 7 modern true from "./models/place"`; got != want ||
			made.Warnings != nil {
			t.Errorf("%s: got %s with %q, want %s", kind, got, made.Warnings, want)
		}
	}
}

func TestBundledServer(t *testing.T) {
	sources := files{
		"package.json": `{"type": "module", "scripts": {"start": "tsx main.ts"}}`,
		"main.ts":      `console.log(require("./order").Order.name)`,
		"order.ts":     `export class Order { static all = [Order] }`,
	}
	if got, made := serve(t, sources, nil, false); got != "Order" || len(made.Warnings) != 1 {
		t.Errorf("as a fallback: got %s with %q", got, made.Warnings)
	}
	if got, _ := serve(t, sources, nil, true); got != "_Order" {
		t.Errorf("as in 0.6.0: got %s", got)
	}
}

func TestNativeDependenciesAtAnyDepth(t *testing.T) {
	dir := write(t, t.TempDir(), files{
		"package.json":                     `{"dependencies": {"client": "1", "plain": "1"}}`,
		"node_modules/client/package.json": `{"dependencies": {"engine": "1", "plain": "1"}}`,
		"node_modules/plain/package.json":  `{"dependencies": {"plain": "1"}}`,
		"node_modules/engine/a.node":       "",
	})
	if got := fmt.Sprint(nativeDependencies(dir, true), nativeDependencies(dir, false)); got != "[client] []" {
		t.Errorf("got %s", got)
	}
}
