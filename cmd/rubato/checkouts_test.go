//go:build compat

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// checkout is a project as a user has it, and the way to a response.
type checkout struct {
	// generate runs in an empty directory after files are written. It leaves the project in f.
	files    map[string]string
	generate string
	// deploy is one command. The function f must then respond to path with want.
	deploy, path, want string
	// native serves the project on $PORT with its own tools, in a copy of f. It must respond as Rubato does to path, to
	// more, and to a path that does not exist. Lambda handlers have no server of their own.
	native string
	more   []string
}

const npmBuild = "npm install --include=dev --ignore-scripts && npm run build --if-present && "

const honoApp = `import { Hono } from "hono";
const app = new Hono();
app.get("/", c => c.text("Hello Hono in " + process.env.NODE_ENV));
`

// The generators of Hono, Astro and Nuxt download their templates from GitHub, so these projects are written here.
var checkouts = map[string]checkout{
	"sveltekit": {
		generate: "npx -y sv create f --template minimal --types ts --no-install --add sveltekit-adapter=adapter:node",
		deploy:   "rubato deploy f f --build", want: "Welcome to SvelteKit",
		native: npmBuild + "node build", more: []string{"robots.txt"},
	},
	"nestjs": {
		generate: "npx -y @nestjs/cli new f --skip-install --skip-git --no-observe --skip-skills " +
			"--package-manager npm",
		deploy: "rubato deploy f f --build", want: "Hello World!", native: npmBuild + "npm run start:prod",
	},
	"astro": {
		files: map[string]string{
			"f/package.json": `{"type": "module", "scripts": {"dev": "astro dev", "build": "astro build"},
				"dependencies": {"astro": "latest", "@astrojs/node": "latest"}}`,
			"f/astro.config.mjs": `import node from "@astrojs/node";
				export default {output: "server", adapter: node({mode: "standalone"})};`,
			"f/src/pages/index.astro": "<h1>{6 * 7} stars</h1>",
		},
		deploy: "rubato deploy f f --build", want: "42 stars",
		native: npmBuild + "HOST=127.0.0.1 node dist/server/entry.mjs",
	},
	"nuxt": {
		files: map[string]string{
			"f/package.json": `{"type": "module", "scripts": {"build": "nuxt build", "postinstall": "nuxt prepare"},
				"dependencies": {"nuxt": "latest"}}`,
			"f/app/app.vue": "<template><h1>{{ 6 * 7 }} views</h1></template>",
		},
		deploy: "rubato deploy f f --build", want: "42 views", native: npmBuild + "node .output/server/index.mjs",
	},
	"hono-node": {
		files: map[string]string{
			"f/package.json": `{"type": "module", "scripts": {"build": "tsc", "start": "node dist/index.js"},
				"dependencies": {"hono": "latest", "@hono/node-server": "latest"},
				"devDependencies": {"typescript": "latest", "@types/node": "22"}}`,
			"f/tsconfig.json": `{"compilerOptions": {"module": "NodeNext", "strict": true, "skipLibCheck": true,
				"types": ["node"], "rootDir": "src", "outDir": "dist"}}`,
			"f/src/index.ts": honoApp + `import { serve } from "@hono/node-server";
				serve({ fetch: app.fetch, port: Number(process.env.PORT) });`,
		},
		deploy: "rubato deploy f f --build", want: "Hello Hono in production", native: npmBuild + "npm start",
	},
	"hono-worker": {
		files: map[string]string{
			"f/package.json":   `{"type": "module", "scripts": {"dev": "wrangler dev"}, "dependencies": {"hono": "latest"}}`,
			"f/wrangler.jsonc": "{\n  // a comment\n  \"main\": \"src/index.ts\"\n}",
			"f/src/index.ts":   honoApp + "export default app;",
		},
		deploy: "rubato deploy f f --build", want: "Hello Hono",
		native: npmBuild + "WRANGLER_SEND_METRICS=false npx -y wrangler dev --ip 127.0.0.1 --port $PORT",
	},
	"express-tsx": {
		files: map[string]string{
			"f/package.json": `{"scripts": {"start": "tsx src/server.ts"}, "dependencies": {"express": "5"}}`,
			"f/src/server.ts": `import express from "express";
				express().use(express.static("public")).listen(Number(process.env.PORT));`,
			"f/public/index.html": "a static page",
		},
		deploy: "rubato deploy f f --build", want: "a static page",
		native: npmBuild + "npx -y tsx src/server.ts", more: []string{"index.html"},
	},
	"fastify-tsx": {
		files: map[string]string{
			"f/package.json": `{"type": "module", "scripts": {"start": "tsx src/server.ts"},
				"dependencies": {"fastify": "5", "@fastify/autoload": "6", "@fastify/static": "8", "sequelize": "6",
					"pg": "8"},
				"devDependencies": {"tsx": "4", "ms": "2"}}`,
			"f/src/server.ts": `import fastify from "fastify"; import autoload from "@fastify/autoload";
				fastify().register(autoload, {dir: import.meta.dirname + "/routes"})
					.listen({port: Number(process.env.PORT), host: "127.0.0.1"});`,
			"f/src/order.ts": `import {Model, Sequelize} from "sequelize";
				export class Order extends Model { static limit = 1; static newest() { return Order.findOne() } }
				Order.init({}, {sequelize: new Sequelize({dialect: "postgres"})});`,
			"f/src/routes/shop/index.ts": `import files from "@fastify/static"; import ms from "ms";
				import {Order} from "../../order";
				export default async function (app: any) {
					app.get("/table", () => "table " + Order.tableName).get("/age", () => ms(7000));
					app.register(files, {root: import.meta.dirname + "/files"});
				}`,
			"f/src/routes/shop/files/terms.txt": "terms",
		},
		deploy: "rubato deploy f f --build", path: "shop/table", want: "table Orders",
		native: npmBuild + "npm start", more: []string{"shop/age", "shop/terms.txt"},
	},
	"pnpm-workspace": {
		files: map[string]string{
			"package.json":        `{"private": true}`,
			"pnpm-workspace.yaml": "packages: [f, 'packages/*']",
			"tsconfig.base.json": `{"compilerOptions": {"module": "NodeNext", "declaration": true, "skipLibCheck": true,
				"types": ["node"]}}`,
			"packages/greet/package.json": `{"name": "greet", "type": "module", "main": "dist/index.js",
				"scripts": {"build": "tsc"}, "dependencies": {"ms": "2.1.3"},
				"devDependencies": {"typescript": "latest", "@types/ms": "latest", "@types/node": "22"}}`,
			"packages/greet/tsconfig.json": `{"extends": "../../tsconfig.base.json",
				"compilerOptions": {"rootDir": "src", "outDir": "dist"}}`,
			"packages/greet/src/index.ts": `import ms from "ms"; export const text: string = "back in " + ms(60000);`,
			"f/package.json": `{"name": "f", "type": "module", "scripts": {"build": "tsc", "start": "node dist/index.js"},
				"dependencies": {"greet": "workspace:*"}, "devDependencies": {"typescript": "latest", "@types/node": "22"}}`,
			"f/tsconfig.json": `{"extends": "../tsconfig.base.json",
				"compilerOptions": {"rootDir": "src", "outDir": "dist"}}`,
			"f/src/index.ts": `import { createServer } from "node:http"; import { text } from "greet";
				createServer((_, r) => r.setHeader("content-type", "text/plain").end(text)).listen(process.env.PORT);`,
		},
		generate: "pnpm install --lockfile-only",
		deploy:   "rubato deploy f f --build", want: "back in 1m",
		native: "pnpm install --prod=false && pnpm -r build && pnpm start",
	},
	"uv-package": {
		generate: `uv init --package f --python "$(command -v python3)"
			echo 'def handler(event, context): return "from " + __name__' >f/src/f/api.py`,
		deploy: "rubato deploy f f --install --handler f.api.handler", want: "from f.api",
	},
	"flask-factory": {
		files: map[string]string{"f/shop/__init__.py": `from flask import Flask
def create_app(config=None):
    app = Flask(__name__)
    app.add_url_rule("/", view_func=lambda: "from a factory")
    return app
`},
		generate: `for p in flask werkzeug jinja2 markupsafe itsdangerous click; do
			cp -rL /usr/lib/python3/dist-packages/$p f; done`,
		deploy: "rubato deploy f f", want: "from a factory", native: "python3 -m flask --app shop run --port $PORT",
	},
	"sam-typescript": {
		files: map[string]string{
			"template.yaml": samTemplate("nodejs22.x", "app.lambdaHandler",
				"{BuildMethod: esbuild, BuildProperties: {EntryPoints: [app.ts]}}"),
			"f/package.json": `{"scripts": {"compile": "tsc"}, "dependencies": {"ms": "2.1.3"},
				"devDependencies": {"@types/aws-lambda": "latest"}}`,
			"f/app.ts": `import { APIGatewayProxyEvent } from "aws-lambda"; import ms from "ms";
				export const lambdaHandler = async (e: APIGatewayProxyEvent) =>
					({ statusCode: 200, body: [e.httpMethod, ms(Number(e.pathParameters?.id))].join(" ") });`,
		},
		generate: "rubato import template.yaml",
		deploy:   "rubato apply", path: "items/7000", want: "GET 7s",
	},
	"sam-go": {
		files: map[string]string{
			"template.yaml": samTemplate("provided.al2023", "bootstrap", "{BuildMethod: go1.x}"),
			"f/main.go": `package main
				import ("github.com/aws/aws-lambda-go/events"; "github.com/aws/aws-lambda-go/lambda")
				func main() {
					lambda.Start(func(r events.APIGatewayProxyRequest) (events.APIGatewayProxyResponse, error) {
						body := r.HTTPMethod + " " + r.PathParameters["id"]
						return events.APIGatewayProxyResponse{StatusCode: 200, Body: body}, nil
					})
				}`,
		},
		generate: "(cd f; go mod init shop; go get github.com/aws/aws-lambda-go@v1.55.1); rubato import template.yaml",
		deploy:   "rubato apply", path: "items/7", want: "GET 7",
	},
}

func samTemplate(runtime, handler, metadata string) string {
	return fmt.Sprintf(`Transform: AWS::Serverless-2016-10-31
Resources:
  Items:
    Type: AWS::Serverless::Function
    Metadata: %s
    Properties:
      FunctionName: f
      CodeUri: f/
      Runtime: %s
      Handler: %s
      Events:
        Get: {Type: Api, Properties: {Path: "/items/{id}", Method: get}}
`, metadata, runtime, handler)
}

// modernCluster is a cluster whose node and shell have a newer Node.js than Debian, which current frameworks need.
type modernCluster struct {
	server string
	env    []string
}

func startModernCluster(t *testing.T) *modernCluster {
	needtest.Programs(t, "micromamba", "python3", "go", "curl")
	tools, err := filepath.Abs("../../.cache/checkouts")
	if err != nil {
		t.Fatal(err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || free.Close() != nil {
		t.Fatal(err)
	}
	c := &modernCluster{server: "http://" + free.Addr().String()}
	c.env = append(os.Environ(), "PATH="+tools+"/bin:"+os.Getenv("PATH"), "TOOLS="+tools, "RUBATO_SERVER="+c.server,
		"XDG_CACHE_HOME="+t.TempDir(), "GOCACHE="+goCache(t), "NUXT_TELEMETRY_DISABLED=1", "ASTRO_TELEMETRY_DISABLED=1",
		"WRANGLER_SEND_METRICS=false", "WRANGLER_HIDE_BANNER=true", "CLOUDFLARE_CF_FETCH_ENABLED=false")
	c.sh(t, ".", `[ -x "$TOOLS/bin/pnpm" ] || { micromamba create -qy -p "$TOOLS" -c conda-forge nodejs=26 uv
		npm install -g --prefix "$TOOLS" pnpm@10; }`)
	up := c.shell(t, t.TempDir(),
		"exec rubato up --data . --zones 1 --nodes 1 --schedulers 1 --listen "+free.Addr().String())
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = up.Wait() }) // it was terminated
	polltest.NoError(t, "a node", func() error { return c.shell(t, ".", "rubato nodes | grep nodejs").Run() })
	return c
}

// tenantOf gives each subtest a tenant of its own.
func tenantOf(t *testing.T) string { return strings.ToLower(filepath.Base(t.Name())) }

func (c *modernCluster) shell(t *testing.T, dir, script string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", script)
	cmd.Dir, cmd.Env = dir, append(c.env, "RUBATO_TENANT="+tenantOf(t))
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// sh runs a script that must succeed, and returns its output.
func (c *modernCluster) sh(t *testing.T, dir, script string) string {
	t.Helper()
	out, err := c.shell(t, dir, script).CombinedOutput()
	if t.Logf("$ %s\n%s", script, out); err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestCompatCheckoutsDeploy(t *testing.T) {
	cluster := startModernCluster(t)
	shell, sh := cluster.shell, cluster.sh
	for name, c := range checkouts {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeSources(t, dir, c.files)
			sh(t, dir, c.generate)
			const list = "find . -printf '%p %T@\\n' | sort | cksum"
			before := sh(t, dir, list)
			sh(t, dir, c.deploy)
			got := sh(t, dir, `curl -sS "$RUBATO_SERVER/function/f.$RUBATO_TENANT/`+c.path+`"`)
			if !strings.Contains(got, c.want) {
				t.Errorf("want %q in the response", c.want)
			}
			if again := sh(t, dir, c.deploy); strings.Contains(again, "building") || strings.Contains(again, "installing") {
				t.Error("it builds or installs unchanged sources again")
			}
			if sh(t, dir, list) != before {
				t.Error("the checkout has changed")
			}
			if c.native != "" {
				copied := t.TempDir()
				sh(t, dir, "cp -a . "+copied)
				own := serveNatively(t, shell(t, copied+"/f", c.native))
				for _, path := range append([]string{c.path, c.path + "?page=2", "missing/page"}, c.more...) {
					get := func(base string) string {
						response := sh(t, dir, `curl -sS -w ' %{http_code} %{content_type}' "`+base+path+`"`)
						return markupRE.ReplaceAllString(response, "")
					}
					if got, want := get("$RUBATO_SERVER/function/f.$RUBATO_TENANT/"), get(own); got != want {
						t.Errorf("/%s: got %q, but natively %q", path, got, want)
					}
				}
			}
			sh(t, dir, "rubato delete f")
		})
	}
}

// markupRE matches what has the random names of a build.
var markupRE = regexp.MustCompile(`(?s)<script.*?</script>|<link[^>]*>`)

// serveNatively starts a server, and returns its URL when it listens.
func serveNatively(t *testing.T, cmd *exec.Cmd) string {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil || free.Close() != nil {
		t.Fatal(err)
	}
	cmd.Env = append(cmd.Env, "NODE_ENV=production", fmt.Sprint("PORT=", free.Addr().(*net.TCPAddr).Port))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	running, exited := context.WithTimeout(t.Context(), 10*time.Minute)
	var waiter sync.WaitGroup
	waiter.Go(func() {
		defer exited()
		_ = cmd.Wait() // it is killed
	})
	t.Cleanup(waiter.Wait)
	for range tasks.Poll(running, 100*time.Millisecond) {
		if conn, err := net.Dial("tcp", free.Addr().String()); err == nil && conn.Close() == nil {
			return "http://" + free.Addr().String() + "/"
		}
	}
	t.Fatal("the native server does not listen")
	return ""
}
