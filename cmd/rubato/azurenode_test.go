//go:build compat

package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// azureFunctions is valid JavaScript and TypeScript, after its imports.
const azureFunctions = `
app.hook.preInvocation((context) => { context.hookData.seen = true; });
app.hook.postInvocation((context) => {
	if (context.hookData.seen && context.result?.constructor === Object) context.result["headers"] = { "x-test": "hook" };
});
app.http("hello", { authLevel: "function", handler: (request) => ({ body: "Hello, " + request.query.get("name") }) });
app.http("reset", { authLevel: "admin", handler: () => ({ body: "reset" }) });
app.post("item", { route: "items/{id:int}/{view=full}", handler: async (request) => ({
	status: 201, jsonBody: [request.params.id, request.params.view, request.headers.get("x-a"), await request.text()],
}) });
app.get("any", { route: "files/{*path}", handler: (request) => ({ body: request.params.path }) });
app.get("newest", { route: "files/newest", handler: () => ({ body: "the newest" }) });
app.get("login", () => ({ status: 302, cookies: [{ name: "id", value: "a b", httpOnly: true, path: "/" }] }));
app.get("empty", { route: "", handler: (_, context) => ({ body: context.traceContext.traceParent }) });
app.deleteRequest("echo", async (request) => ({ body: "got " + await request.text() }));
app.get("packed", () => new HttpResponse({ body: gzipSync("packed"), headers: { "content-encoding": "gzip" } }));
app.get("nothing", async () => undefined);
app.get("bug", async () => { throw new Error("a private detail"); });
app.timer("sweep", { schedule: "0 */5 * * * *", handler: (timer, context) => context.log("swept", timer.isPastDue) });
if (process.env.QUEUES) {
	app.storageQueue("refund", { queueName: "q", connection: "c", handler: () => {} });
	app.get("order", { extraOutputs: [output.storageBlob({ path: "p", connection: "c" })], handler: () => ({}) });
}
`

func azureApplication(language string, streams bool) map[string]string {
	const manifest = `{"main": "%ssrc/{index.js,functions/*.js}", "dependencies": {"@azure/functions": "^4"}, %s}`
	setup := fmt.Sprintf("app.setup({ enableHttpStream: %t });", streams)
	files := map[string]string{
		"host.json":           `{"version": "2.0", "extensions": {"http": {"customHeaders": {"Cache-Control": "no-store"}}}}`,
		"local.settings.json": `{"Values": {"A": "b"}}`,
	}
	if language == "javascript" {
		const imports = `const { app, output, HttpResponse } = require("@azure/functions"), { gzipSync } = require("zlib");`
		files["package.json"] = fmt.Sprintf(manifest, "", `"scripts": {"start": "func start"}`)
		files["src/index.js"] = imports + setup
		files["src/functions/all.js"] = imports + azureFunctions
		return files
	}
	const imports = `import { app, output, HttpResponse } from "@azure/functions"; import { gzipSync } from "node:zlib";`
	files["package.json"] = fmt.Sprintf(manifest, "dist/", `"type": "module",
		"scripts": {"build": "tsc", "prestart": "npm run build", "start": "func start"},
		"devDependencies": {"typescript": "latest", "@types/node": "^22"}`)
	files["tsconfig.json"] = `{"compilerOptions": {"module": "nodenext", "target": "es2022", "outDir": "dist",
		"rootDir": ".", "strict": false, "skipLibCheck": true, "types": ["node"]}}`
	files["src/index.ts"] = imports + setup
	files["src/functions/all.ts"] = imports + azureFunctions
	return files
}

// Azure's host does not run offline, so the expected responses are from its documentation.
func TestCompatAzureNodeApplications(t *testing.T) {
	c := startModernCluster(t)
	page, err := os.ReadFile("../../docs/guides/platforms.md")
	guide := regexp.MustCompile(`(?m)^printf %s "\$KEY".*\n.*\n.*\n`).FindString(string(page))
	if guide == "" {
		t.Fatal("the guide has no commands for Azure:", err)
	}
	for name, flag := range map[string]string{"javascript": "--install", "typescript": "--build"} {
		for _, streams := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "-", streams), func(t *testing.T) {
				dir := t.TempDir()
				writeSources(t, dir, azureApplication(name, streams))
				base := c.server + "/function/orders." + tenantOf(t)
				expect := func(request, want string) {
					t.Helper()
					if got := describeResponse(t, base, request); !regexp.MustCompile(want).MatchString(got) {
						t.Errorf("%s: got %s, want %s", request, got, want)
					}
				}
				out := c.sh(t, dir, "rubato deploy orders . "+flag)
				expect("GET /api/hello?code=", "^401")
				c.sh(t, dir, "KEY=sesame\n"+
					strings.NewReplacer("--install", flag, "http://localhost:7070/function/orders", base).Replace(guide))
				for request, want := range map[string]string{
					"GET /api/hello": "^401", "GET /api/hello?code=wrong": "^401", "GET /api/reset?code=sesame": "^401",
					"GET /API/Hello/?code=sesame&name=Ada":  `^200 .*"hook".* Hello, Ada$`,
					"GET /api/hello x-functions-key:sesame": "^200",
					"POST /api/items/7 X-A:b":               `^201 .* \["7","full","b","a body"\]$`,
					"POST /api/items/x":                     "^404", "GET /api/items/7": "^404",
					"GET /api/files/a/b%20c": " a/b c$", "GET /api/files/newest": " the newest$",
					"GET /api/login":   `^302 .*"id=a%20b; [Pp]ath=/; [Hh]ttp[Oo]nly"`,
					"GET /api/nothing": "^204", "GET /api/bug": "^500 .* the function failed",
					"GET /api/empty": `^200 .*"no-store".* 00-\w{32}-\w{16}-0\d$`, "DELETE /api/echo": " got $",
					"GET /api/packed": " packed$", "GET /api/packed Accept-Encoding:gzip": " \x1f",
					"POST /api/sweep": "^404", "POST /cdn-cgi/handler/scheduled?cron=sweep Host:localhost": "^404",
				} {
					expect(request, want)
				}
				advice := regexp.MustCompile(`rubato schedule add orders-sweep "\*/5 \* \* \* \*".*`).FindString(out)
				c.sh(t, dir, advice+"\nrubato schedule run orders-sweep --wait")
				polltest.NoError(t, "the timer in the log", func() error {
					return c.shell(t, dir, "rubato logs orders | grep 'swept false'").Run()
				})
				c.sh(t, dir, "! rubato deploy orders . "+flag+` --env QUEUES=1 2>../error &&
					grep 'refund (queueTrigger), order (blob)' ../error`)
				c.sh(t, dir, "rubato deploy orders . "+flag+
					" --env QUEUES=1 --env AzureWebJobs.refund.Disabled=true --env AzureWebJobs_order_Disabled=1")
				expect("GET /api/order", "^404")
				c.sh(t, dir, "rubato deploy orders . "+flag+" --env AzureFunctionsJobHost__functions__0=Newest")
				expect("GET /api/files/newest", "^200")
				expect("GET /api/login", "^404")
				c.sh(t, dir, "rubato schedule delete orders-sweep; rubato delete orders")
			})
		}
	}
}
