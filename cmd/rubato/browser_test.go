//go:build compat

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/browsertest"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// expectScript runs a script in a page, and compares what it returns. The browser must have reported no error,
// except that a project has no icon.
func expectScript(t *testing.T, p *browsertest.Page, script, want string) {
	t.Helper()
	got, err := p.Run(script)
	faults := slices.DeleteFunc(p.Errors(), func(f string) bool { return strings.HasSuffix(f, "/favicon.ico") })
	if err != nil || got != want || len(faults) > 0 {
		t.Fatalf("%s\nreturns %q, %v; want %q; the browser reports %q", script, got, err, want, faults)
	}
}

// Django checks the form's origin and two cookies, and redirects. The session is in a node's copy of the database,
// which only the variable of "rubato dev" allows.
func TestCompatDjangoAdmin(t *testing.T) {
	t.Parallel()
	browser := browsertest.Start(t)
	url := deployProject(t, "admin", filepath.Join(pythonProjects(t), "django"), "--single-server",
		"--env", "RUBATO_DEV=1")
	p := browser.Open(url+"admin/", "")
	expectScript(t, p, `return location.pathname + location.search`, "/admin/login/?next=/admin/")
	p.Navigate(`const form = document.forms["login-form"];
		form.username.value = "ada"; form.password.value = "analytical"; form.requestSubmit()`)
	expectScript(t, p, `const header = getComputedStyle(document.getElementById("header"));
		return [location.pathname, document.querySelector("#content h1")?.textContent, header.display].join()`,
		"/admin/,Site administration,flex")
}

// nextProject is the generated project without Google's fonts, which the build would download. The added page has what
// the first one lacks: state in the browser, and an action on the server.
const nextProject = `
export NEXT_TELEMETRY_DISABLED=1
npx --yes create-next-app@16.4.3 site --js --app --no-tailwind --no-eslint --no-src-dir --use-npm --disable-git --yes
cd site
sed -i -e '/next\/font/d' -e 's/= Geist[_A-Za-z]*(/= (/' app/layout.js
echo 'export default { output: "standalone" };' >next.config.mjs
mkdir app/count
echo '"use server"; export async function double(n) { return 2 * n; }' >app/count/double.js
cat >app/count/page.js <<'END'
"use client";
import Link from "next/link";
import { useEffect, useState } from "react";
import { double } from "./double";
export default function Count() {
  const [n, set] = useState(0);
  useEffect(() => set(21), []);
  return <><button onClick={async () => set(await double(n))}>{n}</button><Link href="/">home</Link></>;
}
END
npm run build
`

func TestCompatNextPage(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node", "npm", "npx")
	browser := browsertest.Start(t)
	url := deployProject(t, "next", filepath.Join(progtest.Generated(t, "next", nextProject), "site"))
	const home = `await until(() => document.images.length && [...document.images].every(i => i.naturalWidth));
		await until(() => document.title);
		return document.title + " " + getComputedStyle(document.querySelector("main")).display`
	expectScript(t, browser.Open(url, ""), home, "Create Next App flex")

	p := browser.Open(url+"count", "")
	expectScript(t, p, `const button = document.querySelector("button");
		await until(() => button.textContent === "21");
		button.click();
		await until(() => button.textContent !== "21");
		return button.textContent`, "42")
	// The script would end if the link loaded a new document.
	expectScript(t, p, `document.querySelector("a").click();`+home, "Create Next App flex")
}

// chatProject pings at an interval after which a connection counts as idle.
const chatProject = `
mkdir chat
cd chat
echo '{"scripts": {"start": "node server.js"}}' >package.json
npm install --save-exact express@5.1.0 socket.io@4.8.1
cat >server.js <<'END'
const app = require("express")();
const server = require("node:http").createServer(app);
const io = require("socket.io")(server, { pingInterval: 3000 });
app.get("/", (_, res) => res.sendFile(__dirname + "/index.html"));
io.on("connection", (socket) => socket.on("chat", (text) => io.emit("chat", text)));
server.listen(process.env.PORT);
END
cat >index.html <<'END'
<!doctype html><script src="/socket.io/socket.io.js"></script>
<script>
const socket = io(), events = [];
let pings = 0;
socket.on("chat", (text) => events.push(text));
socket.on("disconnect", (reason) => events.push("disconnected: " + reason));
socket.io.on("ping", () => pings++);
</script>
END
`

// socket.io begins with long polling, and stays with it if the upgrade fails. Its sessions and rooms are in memory, so
// all requests must reach one process.
func TestCompatSocketIOChat(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "node", "npm")
	browser := browsertest.Start(t)
	project := filepath.Join(progtest.Generated(t, "chat", chatProject), "chat")
	url := deployProject(t, "chat", project, "--single-server")
	ada, bob := browser.Open(url, ""), browser.Open(url, "")
	both := func(script, want string) {
		t.Helper()
		expectScript(t, ada, script, want)
		expectScript(t, bob, script, want)
	}
	both(`return until(() => socket.connected && socket.io.engine.transport.name === "websocket")`, "true")
	expectScript(t, ada, `socket.emit("chat", "hello"); pings = 0; return until(() => pings >= 2)`, "true")
	expectScript(t, bob, `socket.emit("chat", "ü".repeat(200000)); return true`, "true") // several chunks
	both(`await until(() => events.length > 1); return events.join().replace(/ü{200000}/, "long")`, "hello,long")
}
