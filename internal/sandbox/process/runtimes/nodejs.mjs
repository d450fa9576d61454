// Runs a function that is a handler for Node.js: it speaks the AWS Lambda Runtime API for it.
// The node starts this file with the handler's name in _HANDLER, like index.handler, and the function's folder in
// LAMBDA_TASK_ROOT.
import fs from "node:fs";
import Module, { createRequire } from "node:module";
import net from "node:net";
import path from "node:path";
import { Writable } from "node:stream";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { compileFunction } from "node:vm";

const env = process.env;
const address = env.AWS_LAMBDA_RUNTIME_API;
let callId = ""; // of the call that runs
let whenIdle = null; // what to do when nothing is left that could still answer the call

// The one connection to the Runtime API. It stays open, and keeps the process alive only while an answer is expected.
// Package http would take longer than many functions run.
const socket = net.connect(Number(address.split(":")[1]), address.split(":")[0]).setNoDelay().unref();
let parts = []; // of the next answer, as they arrive
let arrived = 0; // their bytes
let needed = 0; // bytes until it makes sense to look at them
let expected = null; // gets the answer

// With thenNext, the node takes the answer to a call, and then sends the next call.
function ask(method, name, body = "", kind = "", thenNext = false) {
  let more = thenNext ? "Rubato-Then-Next: 1\r\n" : "";
  if (kind) more += `Lambda-Runtime-Function-Error-Type: ${kind}\r\n`;
  socket.ref().write(`${method} /2018-06-01/runtime/${name} HTTP/1.1\r\nHost: ${address}\r\n${more}` +
    `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
  return new Promise((resolve) => { expected = resolve; });
}

socket.on("data", (part) => {
  parts.push(part);
  arrived += part.length;
  if (arrived < needed) return;
  const received = Buffer.concat(parts);
  parts = [received];
  const end = received.indexOf("\r\n\r\n");
  if (end < 0) return;
  const [first, ...lines] = received.toString("utf8", 0, end).split("\r\n");
  const fields = {}; // with names in lower case
  for (const line of lines) {
    const at = line.indexOf(":");
    fields[line.slice(0, at).toLowerCase()] = line.slice(at + 1).trim();
  }
  needed = end + 4 + Number(fields["content-length"]); // the node always sends a Content-Length
  if (arrived < needed) return;
  const body = received.toString("utf8", end + 4);
  [parts, arrived, needed] = [[], 0, 0];
  socket.unref();
  expected({ status: Number(first.split(" ")[1]), fields, body });
});
socket.on("close", () => process.exit(0)); // the sandbox is closed
socket.on("error", () => process.exit(0));

// Failure is an error that the runtime finds itself.
class Failure extends Error {
  constructor(kind, message, cause) {
    super(message);
    this.name = kind;
    if (cause?.stack) this.stack = cause.stack;
  }
}

// installed finds a handler in a package of npm, also in a layer. Monitoring puts such a handler before the function's.
function installed(name) {
  try {
    const found = createRequire(path.join(env.LAMBDA_TASK_ROOT, "index.js")).resolve(name);
    return path.isAbsolute(found) ? found : undefined; // others are modules of Node.js itself
  } catch {
    return undefined;
  }
}

/**
 * Reports whether import() would pass a file to the CommonJS loader. That must be known beforehand: after an error of
 * that loader, a part of the file may have run. In a package of the type "module", a file that compiles here exports
 * nothing, and fails with either loader.
 * @param {string} file
 */
function isCommonJS(file) {
  // Other options can install hooks for import(), or change its rules.
  if ((env.NODE_OPTIONS ?? "").replace(/--(enable-source-maps|max[-_]\S+)/g, "").trim()) return false;
  if (!file.endsWith(".js")) return file.endsWith(".cjs");
  try {
    compileFunction(fs.readFileSync(file, "utf8"), ["exports", "require", "module", "__filename", "__dirname"]);
    return true;
  } catch {
    return false;
  }
}

/**
 * Runs a file, and returns its namespace. import() would first scan CommonJS for the names of its exports, which takes
 * as long as running a bundle. Like import(), and unlike require(), Module._load leaves module.parent unset.
 * @param {string} file
 */
async function evaluate(file) {
  if (!isCommonJS(file)) return import(pathToFileURL(file).href);
  return { __proto__: null, default: Module._load(file) };
}

async function load(name) {
  const at = name.indexOf(".", name.lastIndexOf("/") + 1);
  const file = name.slice(0, at);
  const base = path.join(env.LAMBDA_TASK_ROOT, file);
  const found = [".js", ".mjs", ".cjs", "/index.js", "/index.mjs", "/index.cjs"].map((end) => base + end)
    .find((candidate) => fs.existsSync(candidate)) ?? installed(file);
  if (!found) {
    throw new Failure("Runtime.ImportModuleError",
      `no file ${file}.js, .mjs or .cjs in the package, which the handler ${name} needs`);
  }
  const loaded = await evaluate(found).catch((error) => {
    if (error instanceof SyntaxError) {
      const { locate } = createRequire(import.meta.url)("./syntax.cjs");
      throw new Failure("Runtime.UserCodeSyntaxError", locate(error, env.LAMBDA_TASK_ROOT), error);
    }
    if (!/MODULE_NOT_FOUND$/.test(error?.code)) throw error;
    throw new Failure("Runtime.ImportModuleError", error.message, error);
  });
  const pick = (from) => name.slice(at + 1).split(".").reduce((value, key) => value?.[key], from);
  const find = () => pick(loaded) ?? pick(loaded.default); // CommonJS modules are the default export
  // Pending promises of the module may still export it.
  const handler = find() ?? await new Promise((resolve) => process.nextTick(resolve)).then(find);
  if (typeof handler !== "function") {
    throw new Failure("Runtime.HandlerNotFound",
      `${path.basename(found)} exports no function ${name.slice(at + 1)}, which the handler ${name} needs`);
  }
  return handler;
}

function newContext(fields) {
  const deadline = Number(fields["lambda-runtime-deadline-ms"]);
  const { w3c, ...client } = JSON.parse(fields["lambda-runtime-client-context"] || "{}");
  return {
    awsRequestId: callId,
    invokedFunctionArn: fields["lambda-runtime-invoked-function-arn"],
    functionName: env.AWS_LAMBDA_FUNCTION_NAME,
    functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
    memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
    logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
    logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
    identity: undefined,
    clientContext: client,
    callbackWaitsForEmptyEventLoop: true,
    getRemainingTimeInMillis: () => Math.max(deadline - Date.now(), 0),
    w3c() {
      const all = { traceparent: client.custom?.traceparent, ...w3c };
      const names = ["traceparent", "tracestate", "baggage"].filter((name) => typeof all[name] === "string");
      return Object.fromEntries(names.map((name) => [name, all[name]]));
    },
  };
}

const neverSettles = () => new Error("the handler's promise stays open, and nothing is left that could settle it");

/**
 * Returns the result of a handler that has neither returned a promise nor called back. An arrow function may return a
 * timer or a socket by accident, which must not fail its call.
 * @param {any} returned
 */
function syncResult(returned) {
  try {
    return typeof returned?.hasRef === "function" ? null : JSON.parse(JSON.stringify(returned) ?? "null");
  } catch {
    return null;
  }
}

/**
 * Reports whether a returned value is meant as a result, unlike a timer or a request that an arrow function returns.
 * @param {unknown} value
 */
function isPlain(value) {
  if (typeof value !== "object") return ["string", "number", "boolean"].includes(typeof value);
  return value === null || Array.isArray(value) || [Object.prototype, null].includes(Object.getPrototypeOf(value));
}

/**
 * A function's length counts neither default nor rest parameters, so a wrapper has none.
 * @param {Function} handler
 */
function mayTakeCallback(handler) {
  const source = String(handler);
  const parameters = /^[\w\s$]*\(([^)]*)/.exec(source)?.[1] ?? "";
  // A property of that name, as in AppSync's event.arguments, is not the arguments object.
  const readsArguments = /(?:[^.]|\.\.\.)\barguments\b/.test(source);
  return handler.length >= 3 || /=|\.\.\./.test(parameters) || readsArguments || source.includes("[native code]");
}

// call runs a handler of any kind: one that returns a promise, calls back, or returns its result.
function call(handler, event, context) {
  return new Promise((resolve, reject) => {
    const finish = (error, result) => (error ? reject(error) : resolve(result));
    const callback = (error, result) => {
      if (error || !context.callbackWaitsForEmptyEventLoop) setImmediate(finish, error, result);
      else whenIdle = () => finish(null, result);
    };
    context.done = finish;
    context.succeed = resolve;
    context.fail = (error) => reject(error ?? new Error("the handler called context.fail"));
    let result;
    whenIdle = () => resolve(syncResult(result));
    result = handler(event, context, callback);
    if (typeof result?.then !== "function") {
      if (isPlain(result) && !mayTakeCallback(handler)) resolve(syncResult(result));
      return;
    }
    whenIdle = () => reject(neverSettles());
    result.then(resolve, reject);
  });
}

// Handlers that stream their response are wrapped in awslambda.streamifyResponse. Libraries that wrap handlers know
// these symbols from AWS.
const streaming = Symbol.for("aws.lambda.runtime.handler.streaming");
const highWaterMark = Symbol.for("aws.lambda.runtime.handler.streaming.highWaterMark");
globalThis.awslambda = {
  streamifyResponse: (handler, options) =>
    Object.assign(handler, { [streaming]: "response", [highWaterMark]: options?.highWaterMark }),
  HttpResponseStream: {
    from(stream, prelude) {
      if (stream instanceof ResponseStream) return stream.setPrelude(prelude);
      stream.setContentType?.(preludeType); // a wrapper of the stream
      stream.write(encodePrelude(prelude));
      return stream;
    },
  },
};

const preludeType = "application/vnd.awslambda.http-integration-response";
const encodePrelude = (prelude) => Buffer.concat([Buffer.from(JSON.stringify(prelude ?? {})), Buffer.alloc(8)]);
const maxTrailerDocument = 2700; // bytes; the node reads 4 KiB of trailers, and the document is in Base64
let response = null; // the ResponseStream of the call that runs

// ResponseStream sends what a handler writes, as it comes. It always completes its call: with the end of the stream,
// or with an error.
class ResponseStream extends Writable {
  #id = callId;
  #type = "";
  #prelude = null;
  #begun = false; // the request has been sent up to its body
  #ended = false; // all of it has been sent
  #failure = null; // the first error: { thrown, doc, kind }
  #accept;
  accepted = new Promise((resolve) => { this.#accept = resolve; }); // the node has the whole response

  constructor(options) {
    super(options);
    this.on("error", () => {}); // _destroy reports it
  }

  setContentType(type) {
    if (/[^\t -~]/.test(type)) throw new TypeError(`invalid content type ${JSON.stringify(type)}`);
    if (this.#begun) console.warn("setContentType has no effect after the first write");
    this.#type = type ?? "";
  }

  setPrelude(prelude) {
    if (this.#begun) console.warn("HttpResponseStream.from has no effect after the first write");
    this.#prelude = JSON.parse(JSON.stringify(prelude ?? {}));
    return this;
  }

  // As on AWS, other values than text and bytes are written as JSON.
  write(chunk, ...rest) {
    const raw = typeof chunk === "string" || ArrayBuffer.isView(chunk);
    return super.write(raw ? chunk : JSON.stringify(chunk), ...rest);
  }

  // fail ends the stream with an error, after what has been written. If the handler has ended it, it is complete.
  fail(thrown, kind) {
    if (this.#failure && this.#failure.thrown === thrown) return;
    if (this.writableEnded || this.destroyed) return console.error(thrown);
    this.#note(thrown, kind);
    this.end();
  }

  #note(thrown, type) {
    const [doc, kind] = describe(thrown, type);
    this.#failure ??= { thrown, doc, kind };
  }

  #begin() {
    if (this.#begun) return;
    this.#begun = true;
    const prelude = this.#prelude;
    const type = prelude ? preludeType : this.#type;
    socket.write(`POST /2018-06-01/runtime/invocation/${this.#id}/response HTTP/1.1\r\nHost: ${address}\r\n` +
      `${type ? `Content-Type: ${type}\r\n` : ""}Lambda-Runtime-Function-Response-Mode: streaming\r\n` +
      "Trailer: Lambda-Runtime-Function-Error-Type, Lambda-Runtime-Function-Error-Body\r\n" +
      "Transfer-Encoding: chunked\r\n\r\n");
    // If the node interrupts the upload, nobody reads any more. There is no other way to stop the handler.
    expected = ({ fields }) => (fields.connection === "close" ? process.exit(0) : this.#accept());
    if (!prelude) return;
    const typed = Object.keys(prelude.headers ?? {}).some((name) => name.toLowerCase() === "content-type");
    if (!typed && this.#type && this.#type !== preludeType) {
      prelude.headers = { ...prelude.headers, "content-type": this.#type };
    }
    this.#send([encodePrelude(prelude)]);
  }

  #send(buffers, done) {
    const size = buffers.reduce((sum, buffer) => sum + buffer.length, 0);
    if (size === 0) return done(); // an empty chunk would end the body
    socket.write(`${size.toString(16)}\r\n`);
    for (const buffer of buffers) socket.write(buffer);
    socket.write("\r\n", done);
  }

  // done waits for the socket, which gives the handler back-pressure.
  _writev(writes, done) {
    socket.cork();
    this.#begin();
    this.#send(writes.map((write) => write.chunk), done);
    socket.uncork();
  }

  _final(done) {
    this.#end();
    done();
  }

  _destroy(error, done) {
    if (!this.#ended && !this.#failure) {
      this.#note(error ?? new Failure("Runtime.StreamError", "the response stream was destroyed before its end"));
    } else if (error) {
      console.error(error);
    }
    this.#end();
    done(error);
  }

  #end() {
    if (this.#ended) return;
    this.#ended = true;
    const failure = this.#failure;
    if (failure && !this.#begun) {
      ask("POST", `invocation/${this.#id}/error`, failure.doc, failure.kind).then(this.#accept);
      return;
    }
    this.#begin();
    socket.ref().write(`0\r\n${failure ? trailers(failure) : ""}\r\n`);
  }
}

// trailers report an error after the first bytes. The log has what does not fit.
function trailers({ doc, kind }) {
  const short = JSON.stringify({ errorType: kind, errorMessage: `${JSON.parse(doc).errorMessage}`.slice(0, 400) });
  const body = Buffer.from(Buffer.byteLength(doc) <= maxTrailerDocument ? doc : short).toString("base64");
  return `Lambda-Runtime-Function-Error-Type: ${kind}\r\nLambda-Runtime-Function-Error-Body: ${body}\r\n`;
}

// stream runs a handler that streams its response. The call lasts until the stream has ended and the handler has
// returned, in either order.
async function stream(handler, event, context) {
  const out = new ResponseStream({ highWaterMark: handler[highWaterMark] });
  response = out;
  try {
    await new Promise((resolve, reject) => {
      whenIdle = () => (out.writableEnded ? resolve() : reject(neverSettles()));
      Promise.resolve(handler(event, out, context)).then(resolve, reject);
    });
  } catch (error) {
    out.fail(error);
  }
  whenIdle = () => out.end(); // nothing is left that could write
  await out.accepted;
  response = null;
}

async function run(handler, { fields, body }) {
  let event;
  try {
    event = JSON.parse(body);
  } catch (error) {
    throw new Failure("Runtime.UnmarshalError", `the payload is not JSON: ${error.message}`);
  }
  if (handler[streaming]) return stream(handler, event, newContext(fields));
  const result = await call(handler, event, newContext(fields));
  try {
    return JSON.stringify(result) ?? "null";
  } catch (error) {
    throw new Failure("Runtime.MarshalError", `the handler's result does not fit into JSON: ${error.message}`, error);
  }
}

// describe prints an error with its causes, and returns its document. Anything can be thrown, not only errors.
function describe(thrown, kind) {
  const error = thrown instanceof Error ? thrown : { name: typeof thrown, message: format(thrown) };
  const trace = (error.stack ?? "").split("\n").filter((line) => line && !line.includes(import.meta.url));
  console.error(thrown);
  const doc = { errorType: kind ?? error.name, errorMessage: error.message, trace };
  return [JSON.stringify(doc), `${doc.errorType}`.replace(/[^ -~]/g, "?").slice(0, 80) || "Error"]; // for a header
}

// Lines of console have the time and the call, as they do on AWS.
for (const [name, level] of Object.entries({
  log: "INFO", info: "INFO", warn: "WARN", error: "ERROR", debug: "DEBUG", trace: "TRACE", fatal: "FATAL",
})) {
  const stream = name === "log" || name === "info" || name === "debug" ? process.stdout : process.stderr;
  console[name] = (...args) => {
    stream.write(`${new Date().toISOString()}\t${callId}\t${level}\t${format(...args)}\n`);
  };
}

process.on("beforeExit", () => {
  const then = whenIdle;
  whenIdle = null;
  then?.();
});

// After an error that nobody caught, the state of the function is unknown, so it ends.
process.on("uncaughtException", async (error, origin) => {
  const unhandled = origin === "unhandledRejection" ? "Runtime.UnhandledPromiseRejection" : undefined;
  if (response) {
    response.fail(error, unhandled);
    await response.accepted;
  } else {
    const [doc, kind] = describe(error, unhandled);
    if (callId) await ask("POST", `invocation/${callId}/error`, doc, kind);
  }
  process.exit(1);
});

// waitForFunction loads what many functions use, and waits until there is one. No package can replace these modules.
async function waitForFunction() {
  await Promise.all(["crypto", "https", "stream", "url", "zlib"].map((name) => import(`node:${name}`)));
  const { status, body } = await ask("GET", "function");
  if (status !== 200) process.exit(0); // the sandbox is closed
  Object.assign(env, JSON.parse(body));
}

async function main() {
  let handler;
  if (!env._HANDLER) await waitForFunction(); // pre-started
  // Libraries and functions look here to know that they are not on a developer's machine.
  env.AWS_EXECUTION_ENV ??= `AWS_Lambda_nodejs${process.versions.node.split(".")[0]}.x`;
  try {
    handler = await load(env._HANDLER);
  } catch (error) {
    await ask("POST", "init/error", ...describe(error));
    process.exit(1);
  }
  let host = env.RUBATO_INSTALLED ? createRequire(import.meta.url)("./host.cjs") : null;
  host?.check();
  for (let next = null; ;) {
    if (next?.status !== 200) next = await ask("GET", "invocation/next"); // the last answer has brought no call
    if (next.status !== 200) process.exit(0); // the sandbox is closed
    callId = next.fields["lambda-runtime-aws-request-id"];
    env._X_AMZN_TRACE_ID = next.fields["lambda-runtime-trace-id"] ?? "";
    let answer;
    try {
      answer = ["response", await run(handler, next)];
    } catch (error) {
      answer = ["error", ...describe(error)];
    }
    host?.check();
    host = null; // a check takes longer than many calls, so later ones have none
    whenIdle = null;
    const id = callId;
    callId = "";
    const [route, doc, kind = ""] = answer;
    next = doc === undefined ? null : await ask("POST", `invocation/${id}/${route}`, doc, kind, true); // or streamed
  }
}

main();
