package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// goCache returns the user's build cache, for tests that set XDG_CACHE_HOME.
func goCache(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func TestBuildIsAskedForEachTime(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"project/src/app.ts": `import { text } from "./text";
			export const handler = async (): Promise<string> => text + " in " + process.env.NODE_ENV;`,
		"project/src/text.ts": `export const text: string = "hello";`,
	})
	sh := installShell(t, dir)
	const advice = "rubato: usage: project is a TypeScript project: deploy it with --build (app.yaml: build: true)\n"
	sh("! rubato deploy hello project", advice)
	sh(snippetWith(t, "guides/dev.md", "--build")+"\nls -R project",
		"building ./project with esbuild", `"hello in production"`, "!.js")
	sh("rubato deploy hello project --build --env NODE_ENV=test --no-check; rubato invoke hello {}",
		"!building", "in test")
	sh("! rubato deploy hello project", advice)
	sh("echo 'export const text = ;' >project/src/text.ts; ! rubato deploy hello project --build",
		"src/text.ts:1:", "!.cache")
	sh("! rubato deploy hello project --build-output dist", "--build-output requires --build")
}

// snippetWith returns the first block of shell commands in a page that has this text.
func snippetWith(t *testing.T, page, text string) string {
	content, err := os.ReadFile(filepath.Join("../../docs", page))
	for _, rest := range strings.Split(string(content), "```bash\n")[1:] {
		if block, _, _ := strings.Cut(rest, "```"); strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no commands with %s: %v", page, text, err)
	return ""
}

func TestTheFirstVersionIsDeployedWithAWarningIfItCannotStart(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"app.py": "import not_listed\ndef handler(event, context): pass\n"})
	out, errs, code := asTenant(t, "first-version", "deploy", "f", dir)
	if code != 0 || !strings.Contains(out, "python3") ||
		!strings.Contains(errs, "warning: f is deployed, but it did not start") || !strings.Contains(errs, "not_listed") {
		t.Errorf("exit code %d:\n%s%s", code, out, errs)
	}
	_, errs, code = asTenant(t, "first-version", "deploy", "paused", dir, "--max-running", "0")
	if code != 0 || strings.Contains(errs, "did not start") {
		t.Errorf("with --max-running 0, exit code %d:\n%s", code, errs)
	}
}

func TestTheFirstVersionImportsAgainForItsFirstCall(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "python3")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"app.py": "import time\nIMPORTED = time.time_ns()\ndef handler(event, context): return IMPORTED\n",
	})
	for _, c := range []struct {
		name, minWarm string
		kept          bool
	}{{"f", "0", false}, {"f", "0", true}, {"warm", "1", true}} { // a first version, its update, and another first
		_, errs, code := asTenant(t, "first-import", "deploy", c.name, dir, "--min-warm", c.minWarm)
		if code != 0 {
			t.Fatal(errs)
		}
		deployed := time.Now().UnixNano()
		out, errs, _ := asTenant(t, "first-import", "invoke", c.name, "{}")
		imported, err := strconv.ParseInt(strings.TrimSpace(out), 10, 64)
		if err != nil || (imported < deployed) != c.kept {
			t.Errorf("%+v: deployed at %d, imported at %s%s", c, deployed, out, errs)
		}
	}
	asTenant(t, "first-import", "delete", "warm")
}

func TestUpdatesKeepTheirKindOfBundle(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"p/app.ts": `class Order { static all = [Order] }; export const handler = async () => Order.name;`,
		"app.yaml": "app: a\nfunctions: {f: {path: p, build: true}}",
	})
	sh := installShell(t, dir)
	const call = "; rubato invoke f {}"
	sh("rubato apply"+call, `"Order"`, "call it at", "!legacy")
	sh("rubato deploy f p --build --legacy-bundle"+call, `"_Order"`)
	sh("rubato deploy f p --build --reset --memory 200"+call, `"_Order"`, "--legacy-bundle=false")
	sh("rubato apply"+call, `"_Order"`, "table names may change")
	sh("rubato deploy f p --build --legacy-bundle=false --memory 200; rubato apply"+call, `"Order"`, "!table names")
}

func TestImportedWorkerGetsVariablesAndTriggers(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node", "curl")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"p/wrangler.toml": "name = 'w'\nmain = 'w.ts'\nvars = {MODE = 'strict'}\ntriggers = {crons = ['0 3 * * 1']}",
		"p/w.ts": `export default {fetch: (_, env) => new Response("visitor in " + env.MODE),
			scheduled(tick, env) { console.log("tick of", tick.cron) }}`,
	})
	sh := installShell(t, dir)
	sh("! rubato deploy first p --build", "ignored in wrangler.toml: vars.MODE.")
	sh("rubato deploy first p --build --env MODE=own", "ignored in wrangler.toml: triggers.")
	sh("cd p; rubato import wrangler.toml; cat app.yaml; rubato apply", "0 3 * * SUN", "!ignored")
	sh(`curl -sS -H 'Host: localhost' -H 'Connection: X-Forwarded-For' -d '' `+
		`"$RUBATO_SERVER/function/w.$RUBATO_TENANT/cdn-cgi/handler/scheduled?cron=a"`, "visitor in strict")
	sh(`cd p; sed -i 's/0 3 . . SUN/@every 1s/' app.yaml; rubato apply`)
	sh(`timeout 60 sh -c 'until rubato logs w | grep "tick of"; do sleep .1; done'`, "tick of 0 3 * * 1")
	sh("rubato schedule rm w")
}

func TestEventsSpellHeadersAsListed(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node", "curl")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{
		"app.js": `exports.handler = async e => ({statusCode: 200, body: JSON.stringify([e.headers, ` +
			`e.requestContext])})`,
	})
	sh := installShell(t, dir)
	const get = `; curl -sS -A robot -H 'x-github-event: push' "$RUBATO_SERVER/function/f.$RUBATO_TENANT/"`
	sh("rubato deploy f app.js --event-format 1.0"+get, `"X-Github-Event"`, `"User-Agent"`)
	sh("rubato deploy f app.js --event-header X-GitHub-Event --event-header '*'"+get,
		`"X-GitHub-Event"`, `"user-agent"`, `"userAgent":"robot"`)
}
