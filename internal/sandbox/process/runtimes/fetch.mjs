// Runs a module with a fetch handler, as Cloudflare Workers, Deno, Bun and Hono have it, as a web server.
// The node starts this file with the module's name in _HANDLER, like worker.js, and the port in PORT.
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import module from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { install, lazyRequest, textOf, withWholeBody } from "./lazy.mjs";

install();

const BACKLOG = 4096; // connections that wait for accept; the kernel drops more, and the client retries after a second
const MAX_HEADER_BYTES = 1 << 20; // as at the gateway; a request with more gets 431
const HOP_BY_HOP = new Set(["connection", "expect", "keep-alive", "transfer-encoding"]);

const missing = new Set(); // what the module wanted from env and did not find
const env = new Proxy({ ...process.env }, {
  get(all, name) {
    if (typeof name === "string" && !(name in all)) missing.add(name);
    return all[name];
  },
});

const later = new Set(); // work that goes on after its response
const ctx = {
  waitUntil(work) {
    const done = Promise.resolve(work).catch(console.error).finally(() => later.delete(done));
    later.add(done);
  },
  passThroughOnException() {},
};

// Older modules listen for an event.
let listener;
const tickListeners = [];
globalThis.addEventListener = (kind, listen) => {
  if (kind === "fetch") listener = listen;
  if (kind === "scheduled") tickListeners.push(listen);
};
const fromTick = (tick, _, { waitUntil }) =>
  Promise.all(tickListeners.map((listen) => listen({ ...tick, waitUntil })));
const fromEvent = (request) => new Promise((resolve, reject) => {
  listener({ request, respondWith: (answer) => Promise.resolve(answer).then(resolve, reject), ...ctx });
});

// The fetch of Node.js decompresses a body, but keeps the headers that describe the compressed one. A handler that
// passes such a response on would send a body that nobody can read.
const [undiciMajor, undiciMinor] = (process.versions.undici ?? "0").split(".").map(Number);
const decodesZstd = undiciMajor > 7 || (undiciMajor === 7 && undiciMinor >= 11);
const DECODED = new RegExp(`^(\\s*(gzip|x-gzip|deflate|br${decodesZstd ? "|zstd" : ""})\\s*(,|$))+$`, "i");
const nodeFetch = globalThis.fetch;
globalThis.fetch = async (input, init) => {
  const request = new Request(input, init);
  if (withWholeBody.has(request)) request.headers.delete("content-length"); // it may be that of the unedited body
  if (!decodesZstd && /zstd|\*/i.test(request.headers.get("accept-encoding") ?? "")) {
    request.headers.set("accept-encoding", "gzip, deflate, br");
  }
  const response = await nodeFetch(request, { dispatcher: init?.dispatcher });
  if (!DECODED.test(response.headers.get("content-encoding") ?? "")) return response;
  const headers = new Headers(response.headers);
  headers.delete("content-encoding");
  headers.delete("content-length");
  return withHeaders(response, headers);
};

const withHeaders = (response, headers) => Object.defineProperties(response, {
  headers: { value: headers },
  clone: { value: () => withHeaders(Response.prototype.clone.call(response), headers) },
});

// Node.js before 20.19 takes a .js file for CommonJS unless package.json says otherwise. A hook makes it look.
function detectModules() {
  if (process.features.require_module) return;
  if (fs.existsSync("package.json") && /"type"\s*:\s*"module"/.test(fs.readFileSync("package.json", "utf8"))) return;
  module.register?.("./detect.mjs", import.meta.url);
}

// A schedule reaches a Worker's scheduled handler at this URL. Visitors do not: gateways give them X-Forwarded-For.
const SCHEDULED = "http://localhost/cdn-cgi/handler/scheduled?";

const withTriggers = (main) => async (request) => {
  if (!request.url.startsWith(SCHEDULED) || request.headers.has("x-forwarded-for")) {
    if (main.fetch) return main.fetch(request, env, ctx);
    return listener ? fromEvent(request) : new Response(null, { status: 404 });
  }
  const cron = new URL(request.url).searchParams.get("cron");
  const scheduledTime = Date.parse(request.headers.get("x-scheduled-time"));
  const work = []; // the tick is complete when all of it is
  const waitUntil = (more) => void work.push(more);
  await main.scheduled({ type: "scheduled", cron, scheduledTime, noRetry() {} }, env, { ...ctx, waitUntil });
  await Promise.all(work);
  return new Response(null, { status: 204 });
};

async function load(file) {
  detectModules();
  const { default: main } = await import(pathToFileURL(path.resolve(file)).href).catch((error) => {
    if (!(error instanceof SyntaxError)) throw error;
    const message = module.createRequire(import.meta.url)("./syntax.cjs").locate(error, process.cwd());
    console.error(`${error.stack}\nrubato: SyntaxError: ${message}`); // the caller gets the end of the log
    process.exit(1);
  });
  if (typeof main?.scheduled === "function" && typeof main !== "function") return withTriggers(main);
  if (tickListeners.length) {
    const fetch = main?.fetch?.bind(main) ?? (typeof main === "function" ? main : undefined);
    return withTriggers({ scheduled: fromTick, fetch });
  }
  if (typeof main?.fetch === "function") return (request) => main.fetch(request, env, ctx);
  if (typeof main === "function") return (request) => main(request, env, ctx);
  if (listener) return fromEvent;
  throw new Error(`${file} has no fetch handler: want export default { async fetch(request, env, ctx) { ... } }`);
}

// bodyOf returns the two ways to read a request's body. The stream reads from the connection only as fast as the
// handler does; Readable.toWeb would queue thousands of chunks.
function bodyOf(from, to) {
  from.read(0); // otherwise Node.js discards the body with the response, and work in waitUntil would miss it
  const chunks = from.iterator({ destroyOnReturn: false });
  const discard = () => chunks.return().then(() => from.resume()); // so the connection can carry the next request
  to.once("finish", () => later.size === 0 ? discard() : Promise.all(later).then(discard));
  const next = async () => {
    const { done, value } = await chunks.next();
    if (done && !from.readableEnded) throw new Error("the request body cannot be read after the response");
    return value;
  };
  const pull = async (body) => {
    const chunk = await next();
    if (chunk) body.enqueue(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length));
    else body.close();
  };
  return {
    stream: () => new ReadableStream({ pull, cancel: () => void discard() }, { highWaterMark: 0 }),
    async bytes() {
      const all = [];
      for (let chunk = await next(); chunk; chunk = await next()) all.push(chunk);
      return Buffer.concat(all);
    },
  };
}

function headersOf({ rawHeaders }) {
  const headers = new Headers();
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (!HOP_BY_HOP.has(rawHeaders[i].toLowerCase())) headers.append(rawHeaders[i], rawHeaders[i + 1]);
  }
  return headers;
}

function requestOf(from, to, signal) {
  const { method, headers } = from;
  const scheme = /^https/i.test(headers["x-forwarded-proto"] ?? "") ? "https" : "http";
  const url = new URL(`${scheme}://${headers.host ?? "localhost"}${from.url}`).href;
  const { stream, bytes } = method === "GET" || method === "HEAD" ? {} : bodyOf(from, to);
  return lazyRequest({ method, url, signal, stream, bytes, headers: () => headersOf(from) });
}

// ifReady returns the value of a promise that needs no I/O and no timer, and otherwise undefined.
const ifReady = (promise) => Promise.race([promise, new Promise((resolve) => setImmediate(resolve))]);

async function respond(to, response, signalOf) {
  if (typeof response?.status !== "number") throw new TypeError("the fetch handler did not return a Response");
  const fields = [];
  for (const [name, value] of response.headers) {
    if (name !== "set-cookie" && name !== "content-length" && !HOP_BY_HOP.has(name)) fields.push(name, value);
  }
  for (const cookie of response.headers.getSetCookie()) fields.push("set-cookie", cookie);
  const declared = response.headers.get("content-length");
  const head = (length = declared) => {
    if (length !== null) fields.push("content-length", length);
    return to.writeHead(response.status, response.statusText || undefined, fields);
  };
  // A handler that edits a body often keeps its headers. Only a response that never has a body declares another one's.
  const whole = (body) => {
    const describesOther = to.req.method === "HEAD" || response.status === 304;
    const needsNone = !body && declared === null;
    const keepsDeclared = (describesOther && declared !== null) || needsNone;
    head(keepsDeclared ? declared : String(body ? Buffer.byteLength(body) : 0)).end(body);
  };
  const text = textOf(response);
  if (text !== undefined) return whole(text.length > 0 ? Buffer.from(text) : undefined);
  if (!response.body) return whole();

  const reader = response.body.getReader(), signal = signalOf();
  const cancel = () => reader.cancel().catch(console.error);
  if (signal.aborted) return cancel();
  signal.addEventListener("abort", cancel);
  const reads = [reader.read(), reader.read()];
  const [first, second] = await ifReady(Promise.all(reads)) ?? [];
  if (second?.done) return whole(first.value);
  if (to.req.method === "HEAD") { // the body may be endless
    head().end();
    return cancel();
  }
  head().flushHeaders();
  for (;;) {
    const { done, value } = await (reads.shift() ?? reader.read());
    if (done || signal.aborted) return void to.end();
    if (!to.write(value)) await once(to, "drain", { signal });
  }
}

function fail(to, error) {
  console.error(error);
  const wanted = [...missing].filter((name) => String(error?.stack).includes("undefined") && /^[A-Z]/.test(name));
  if (wanted.length > 0) {
    console.error(`env has no ${wanted.join(", ")}. Set variables with --env; ` +
      "KV, Durable Objects and other services of Cloudflare are not there");
  }
  if (to.headersSent) to.destroy(); // half a response must not look complete
  else to.writeHead(500, { "content-type": "text/plain" }).end("the function failed; its log has the reason\n");
}

const handle = await load(process.env._HANDLER);
if (process.env.RUBATO_INSTALLED) module.createRequire(import.meta.url)("./host.cjs").check();
const open = new Set(); // responses that are not complete
// Without timeouts: the node closes idle connections, and limits the time of a request.
const options = { keepAliveTimeout: 0, requestTimeout: 0, headersTimeout: 0, maxHeaderSize: MAX_HEADER_BYTES };
const server = http.createServer(options, async (from, to) => {
  let caller, left = false; // few requests need the controller
  const signal = () => {
    caller ??= new AbortController();
    if (left) caller.abort();
    return caller.signal;
  };
  open.add(to);
  to.once("close", () => {
    open.delete(to);
    left = !to.writableFinished;
    if (left) caller?.abort();
  });
  try {
    to.request = requestOf(from, to, signal); // its native signal works only while something refers to it
    await respond(to, await handle(to.request), signal);
  } catch (error) {
    if (!left) fail(to, error);
  }
});
server.listen({ port: Number(process.env.PORT), backlog: BACKLOG });
process.on("unhandledRejection", (error) => console.error(error)); // one request's bug must not cut off the others
process.on("SIGTERM", async () => {
  server.close();
  await Promise.allSettled([...open].map((to) => once(to, "close")));
  await Promise.all(later);
  process.exit(0);
});
