//go:build compat

package main

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"github.com/rubato-faas/rubato/internal/testkit/encodingtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// wranglerProject is written around the makers' packages, since their generators download templates from GitHub.
type wranglerProject struct {
	files map[string]string
	// requests are like "GET /path Header:value". Rubato must respond to each as "wrangler dev" does.
	requests []string
	// more checks what "wrangler dev" does otherwise, or not at all.
	more func(t *testing.T, c *modernCluster, dir string)
}

const (
	navigate     = " Sec-Fetch-Mode:navigate"
	onlyWrangler = `{"devDependencies": {"wrangler": "^4"}}`
)

func staticSiteProject(settings string) wranglerProject {
	p := wranglerProject{files: map[string]string{
		"package.json": onlyWrangler,
		"wrangler.toml": "name = 'site'\ncompatibility_date = '2026-06-01'\n[assets]\ndirectory = 'public'\n" +
			settings,
		"public/.assetsignore": "*.sql\n",
		"public/_redirects": "/old /file 301\n/go/* /dir/:splat\n/user/:id https://example.com/u/:id?a=1 308\n" +
			"/alias /style.css 200\n/lost /nowhere.css 200\n",
		"public/_headers": "/dir/\n  X-Test: index\n/dir/*\n  X-Test: in :splat\n  ! Cache-Control\n" +
			"/style.css\n  Cache-Control: immutable\n/old\n  X-Test: moved\n",
	}}
	for _, name := range []string{"index.html", "404.html", "file.html", "dir/index.html", "dir/404.html", "both.html",
		"both/index.html", "style.css", "a b.js", "ü.svg", "font.woff2", "data.json", "dump.sql", "plain", "plain.html"} {
		p.files["public/"+name] = "content of " + name
	}
	for _, stem := range []string{"", "/file", "/dir", "/both", "/missing", "/dir/missing"} {
		for _, suffix := range []string{"", "/", ".html", "/index", "/index.html"} {
			if stem == "" && !strings.HasPrefix(suffix, "/") {
				continue
			}
			p.requests = append(p.requests, "GET "+stem+suffix+"?q=1")
		}
	}
	p.requests = append(p.requests, "GET /style.css", "HEAD /style.css", "POST /style.css", "GET /a%20b.js",
		"GET /%C3%BC.svg", "GET /styl%65.css", "GET /font.woff2", "GET /data.json Range:bytes=0-1", "GET /dump.sql",
		"GET /plain", "GET /plain.html", "GET /_headers", "GET /.assetsignore", "GET /old?q=1", "POST /old",
		"GET /go/a/b", "GET /user/7?b=2", "GET /alias", "GET /lost")
	return p
}

var wranglerProjects = map[string]wranglerProject{
	"static":         staticSiteProject("not_found_handling = '404-page'"),
	"static-slash":   staticSiteProject("html_handling = 'force-trailing-slash'"),
	"static-noslash": staticSiteProject("html_handling = 'drop-trailing-slash'"),
	"static-exact":   staticSiteProject("html_handling = 'none'\nnot_found_handling = 'single-page-application'"),
	"vite": {
		files: map[string]string{
			"package.json": `{"type": "module", "scripts": {"build": "vite build"},
				"dependencies": {"react": "latest", "react-dom": "latest"}, "devDependencies": {"vite": "latest",
				"@vitejs/plugin-react": "latest", "@cloudflare/vite-plugin": "^1", "wrangler": "^4"}}`,
			"vite.config.js": `import react from "@vitejs/plugin-react";
				import { cloudflare } from "@cloudflare/vite-plugin";
				export default { plugins: [react(), cloudflare()],
					environments: { client: { build: { rollupOptions: { output: { entryFileNames: "app.js" } } } } } };`,
			"wrangler.jsonc": `{"name": "spa", "main": "worker/index.ts", "compatibility_date": "2026-06-01",
				"assets": {"not_found_handling": "single-page-application"}, "vars": {"SHOP": "pens"}, // a comment
			}`,
			".dev.vars":  "LOCAL_SECRET=hidden\n",
			"index.html": `<div id="root"></div><script type="module" src="/src/main.tsx"></script>`,
			"src/main.tsx": `import { createRoot } from "react-dom/client";
				createRoot(document.getElementById("root")!).render(<h1>Shop</h1>);`,
			"worker/index.ts": `export default { async fetch(request: Request, env: { SHOP: string }) {
				const { describe } = await import("./lazy");
				return request.url.includes("/api/") ? Response.json(describe(env.SHOP)) : new Response(null, { status: 404 });
			} };`,
			"worker/lazy.ts": "export const describe = (shop: string) => ({ shop });",
		},
		requests: []string{"GET /", "GET /app.js", "GET /api/shop", "GET /cart", "GET /cart" + navigate,
			"GET /wrangler.json", "GET /.dev.vars", "GET /index.js", "GET /spa/index.js"},
	},
	"hono": {
		files: map[string]string{
			"package.json": `{"type": "module", "dependencies": {"hono": "latest"}, "devDependencies": {"wrangler": "^4"}}`,
			"wrangler.jsonc": `{"name": "api", "main": "src/index.ts", "compatibility_date": "2026-06-01",
				"compatibility_flags": ["nodejs_compat"], "triggers": {"crons": ["*/5 * * * *"]},
				"vars": {"GREETING": "say \"grüezi\"\n", "LIMITS": {"on": false}, "PORT": "5432"},
				"assets": {"directory": "public", "binding": "ASSETS", "run_worker_first": ["/*", "!/open/*"]}}`,
			"public/page.html": "<h1>old</h1>", "public/open/a.txt": "open", "src/note.txt": "a text module",
			"src/empty.wasm": "\x00asm\x01\x00\x00\x00", "src/index.ts": honoWorker,
		},
		requests: []string{"GET /vars", "POST /echo", "GET /page", "GET /open/a.txt", "GET /open/b.txt", "GET /login",
			"GET /modules", "GET /cache", "GET /missing"},
		more: checkHonoWorker,
	},
	"listener": {
		files: map[string]string{
			"package.json":  onlyWrangler,
			"wrangler.toml": "name = 'old'\nmain = 'index.js'\ncompatibility_date = '2022-01-01'\n[vars]\nWORD = 'global'",
			"index.js":      `addEventListener("fetch", (event) => event.respondWith(new Response(WORD)));`,
		},
		requests: []string{"GET /"},
	},
}

const honoWorker = `import { Hono } from "hono";
import { createHash } from "node:crypto";
import note from "./note.txt";
import wasm from "./empty.wasm";
const app = new Hono<{ Bindings: any }>();
app.get("/vars", (c) => c.json([c.env.GREETING, c.env.LIMITS, c.env.PORT, process.env.GREETING, c.env.TOKEN]));
app.post("/echo", async (c) => c.text(createHash("sha1").update(await c.req.text()).digest("hex"), 201));
app.get("/page", async (c) => new HTMLRewriter().on("h1", { element: (e) => void e.setInnerContent("much newer") })
	.transform(await c.env.ASSETS.fetch(c.req.raw)));
app.get("/login", (c) => c.redirect("/page"));
app.get("/modules", (c) =>
	c.json([note, wasm instanceof WebAssembly.Module, navigator.userAgent, typeof c.req.raw.cf]));
app.get("/cache", async (c) => {
	const found = await caches.default.match("https://a.example/first");
	await caches.default.put("https://a.example/second", new Response("a"));
	return c.text(String(found));
});
app.get("/socket", () => {
	const [client, server] = Object.values(new WebSocketPair());
	server.accept();
	server.addEventListener("message", (event) => server.send("echo " + event.data));
	return new Response(null, { status: 101, webSocket: client });
});
export default {
	fetch(request, env, ctx) {
		if (request.url.endsWith("/bug")) throw new Error("a private detail");
		return app.fetch(request, env, ctx);
	},
	scheduled(tick, env, ctx) {
		ctx.waitUntil(scheduler.wait(50).then(() => console.log("ticked at", tick.cron)));
	},
};`

func checkHonoWorker(t *testing.T, c *modernCluster, dir string) {
	base := c.server + "/function/edge." + tenantOf(t)
	conn, resp, err := websocket.DefaultDialer.DialContext(t.Context(), "ws"+base[len("http"):]+"/socket", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	defer func() { _ = conn.Close() }()
	if err := conn.WriteMessage(websocket.TextMessage, []byte("hi")); err != nil {
		t.Fatal(err)
	}
	if _, message, err := conn.ReadMessage(); string(message) != "echo hi" {
		t.Errorf("got %q: %v", message, err)
	}
	if got := describeResponse(t, base, "GET /bug"); !strings.HasPrefix(got, "500") || strings.Contains(got, "private") {
		t.Errorf("an exception gives %s", got)
	}
	if got := describeResponse(t, base, "POST /cdn-cgi/handler/scheduled?cron=x Host:localhost"); got[:3] != "404" {
		t.Errorf("a visitor's tick gives %s", got)
	}

	// Neither the flag nor a build is needed again.
	out := c.sh(t, dir, `printf 'top\nsecret' | rubato secret set TOKEN
		rubato deploy edge . --build --secret TOKEN --env GREETING=hello`)
	got := describeResponse(t, base, "GET /vars")
	if !strings.HasSuffix(got, `["hello",{"on":false},"5432","hello","top\nsecret"]`) || rebuiltRE.MatchString(out) {
		t.Errorf("after a change of variables: %s", got)
	}
	c.sh(t, dir, `rubato deploy edge . 2>&1 | grep 'runs on workerd, which needs --build'
		rubato rollback edge
		rubato import wrangler.jsonc; sed -i 's/\bapi\b/edge/' app.yaml; rubato apply
		rubato functions edge -o json | grep rubato-workerd.sh
		rubato schedule run edge --wait`)
	polltest.NoError(t, "the tick and the exception in the log", func() error {
		return c.shell(t, dir, `rubato logs edge | grep -F 'ticked at */5 * * * *'
			rubato logs edge | grep 'a private detail'`).Run()
	})
	c.sh(t, dir, `sed -i 's/"vars"/"kv_namespaces": [{"binding": "CARTS", "id": "1"}], &/' wrangler.jsonc
		rubato apply 2>&1 | grep 'not supported: CARTS (kv_namespace)'`)
}

var rebuiltRE = regexp.MustCompile(`building|installing|packing`)

// describeResponse returns the status, the headers that both servers must agree on, and the body.
func describeResponse(t *testing.T, base, request string) string {
	t.Helper()
	fields := strings.Fields(request)
	body := ""
	if fields[0] == http.MethodPost {
		body = "a body"
	}
	r, err := http.NewRequestWithContext(t.Context(), fields[0], base+fields[1], strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range fields[2:] {
		name, value, _ := strings.Cut(field, ":")
		r.Header.Set(name, value)
	}
	r.Host = r.Header.Get("Host")
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	h := resp.Header
	return fmt.Sprintf("%d %q %s", resp.StatusCode, []string{h.Get("Content-Type"), h.Get("Location"),
		h.Get("Cache-Control"), strings.Join(h.Values("X-Test"), ", "), strings.Join(h.Values("Set-Cookie"), ", ")}, page)
}

func TestCompatWorkersRespondAsWithWrangler(t *testing.T) {
	c := startModernCluster(t)
	guide := firstSnippet(t, "guides/platforms.md", "bash")
	for name, p := range wranglerProjects {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeSources(t, dir, p.files)
			base := c.server + "/function/edge." + tenantOf(t)
			c.sh(t, dir, strings.Replace(guide, "http://localhost:7070/function/edge", base, 1))

			copied := t.TempDir()
			writeSources(t, copied, p.files)
			own, err := url.Parse(serveNatively(t, c.shell(t, copied,
				npmBuild+"npx wrangler dev --ip 127.0.0.1 --port $PORT --inspector-port 0")))
			if err != nil {
				t.Fatal(err)
			}
			for _, request := range p.requests {
				got, want := describeResponse(t, base, request), describeResponse(t, "http://"+own.Host, request)
				if request == "GET /plain" { // gateways guess a type that is missing
					want = strings.Replace(want, `["" `, `["text/plain; charset=utf-8" `, 1)
				}
				if got != want {
					t.Errorf("%s: got %.300s, but Wrangler gives %.300s", request, got, want)
				}
			}
			if p.more != nil {
				p.more(t, c, dir)
			}
			c.sh(t, dir, "rubato delete edge")
		})
	}
}

// visitWith sends an Accept-Encoding, and returns the page as the visitor sees it.
func visitWith(t *testing.T, target, accepted string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept-Encoding", accepted)
	resp, err := (&http.Transport{DisableCompression: true, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return encodingtest.Read(t, resp, accepted)
}

func TestCompatWorkerdSendsReadableBodiesAndCollectsGarbage(t *testing.T) {
	c := startModernCluster(t)
	for name, date := range map[string]string{"current": "2026-06-01", "nobrotli": "2023-01-01"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeSources(t, dir, map[string]string{
				"package.json":  onlyWrangler,
				"wrangler.toml": "name = 'edge'\nmain = 'index.js'\ncompatibility_date = '" + date + "'",
				"index.js": `const recent = new Map(); let n = 0;
				export default { async fetch(request) {
					const { pathname, search } = new URL(request.url);
					if (pathname === "/garbage") { // it keeps about 65 MB
						for (const end = n + 13; n < end; recent.delete(n - 130)) {
							recent.set(++n, Array.from({ length: 10000 }, (_, id) => ({ id, name: "n" + id + n })));
						}
						return new Response(String(n / 13));
					}
					const response = await fetch(search.slice(1), request);
					if (pathname === "/own") return new Response(await response.text(), { headers: { "content-encoding": "gzip" } });
					return pathname === "/relay" ? response : new HTMLRewriter().on("p", { element() {} }).transform(response);
				} };`,
			})
			c.sh(t, dir, "rubato deploy edge . --build --single-server --network host")
			base := c.server + "/function/edge." + tenantOf(t)
			for _, preferred := range encodingtest.Encodings {
				origin := encodingtest.Origin(t, preferred)
				for _, accepted := range encodingtest.Visitors {
					for _, path := range []string{"/relay?", "/rewrite?", "/own?"} {
						if got := visitWith(t, base+path+origin, accepted); got != encodingtest.Page {
							t.Errorf("%s, origin with %s, visitor with %q: %.80q", path, preferred, accepted, got)
						}
					}
				}
			}
			for n := 1; n <= 70; n++ {
				if got := visitWith(t, base+"/garbage", ""); got != fmt.Sprint(n) {
					t.Fatalf("request %d got %.200s", n, got)
				}
			}
			c.sh(t, dir, "rubato delete edge")
		})
	}
}

// Astro's generator downloads its templates from GitHub, so only its adapter comes from its own tool.
func TestCompatFrameworksRunOnWorkerd(t *testing.T) {
	c := startModernCluster(t)
	for name, site := range map[string]struct{ generate, static string }{
		"sveltekit": {`npx -y sv@latest create . --template minimal --types ts --no-dir-check --install npm \
				--add sveltekit-adapter=adapter:cloudflare+cfTarget:workers
			npm run gen
			mkdir src/routes/hello
			echo 'export const load = ({ url }) => ({ name: url.searchParams.get("name") });' >src/routes/hello/+page.server.ts
			echo '<script>let { data } = $props();</script><p>Hello, {data.name}</p>' >src/routes/hello/+page.svelte`,
			"/robots.txt"},
		"astro": {`echo '{"name": "site", "type": "module", "scripts": {"build": "astro build"}}' >package.json
			npm install astro
			npx astro add cloudflare --yes
			mkdir -p src/pages
			echo '<h1>Static</h1>' >src/pages/index.astro
			printf '%s\n' --- 'export const prerender = false;' --- \
				'<p>Hello, {Astro.url.searchParams.get("name")}</p>' >src/pages/hello.astro
			if [ ! -e wrangler.jsonc ]; then
				rubato deploy site . --build --runtime workerd 2>&1 | grep 'cloudflare.config.ts is for'
			fi
			` + guideFile(t, "wrangler.jsonc") + `
			rubato deploy site . --build 2>&1 | grep 'SESSION (storage without an ID).*session: false'
			sed -i 's/adapter: cloudflare()/session: false, adapter: cloudflare({ imageService: "compile" })/' astro.config.mjs`,
			"/"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			c.sh(t, dir, site.generate+"\nrubato deploy site . --build\nrubato functions site -o json | grep rubato-workerd.sh")
			base := c.server + "/function/site." + tenantOf(t)
			for path, want := range map[string]string{"/hello?name=Ada": "Hello, Ada", site.static: ""} {
				if got := describeResponse(t, base, "GET "+path); !strings.HasPrefix(got, "200") || !strings.Contains(got, want) {
					t.Errorf("%s: %.300s", path, got)
				}
			}
			c.sh(t, dir, "rubato delete site")
		})
	}
}

// guideFile returns a command that writes the guide's JSON to a file.
func guideFile(t *testing.T, name string) string {
	return "cat >" + name + " <<'END'\n" + strings.TrimSpace(firstSnippet(t, "guides/platforms.md", "json")) + "\nEND"
}
