// Runs a function that is a handler for Node.js: it speaks the AWS Lambda Runtime API for it.
// The node starts this file with the handler's name in _HANDLER, like index.handler, and the function's folder in
// LAMBDA_TASK_ROOT.
import fs from "node:fs";
import { createRequire } from "node:module";
import net from "node:net";
import path from "node:path";
import { Writable } from "node:stream";
import { pathToFileURL } from "node:url";
import { format } from "node:util";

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
  const loaded = await import(pathToFileURL(found).href).catch((error) => {
    if (error instanceof SyntaxError) throw new Failure("Runtime.UserCodeSyntaxError", error.message, error);
    if (!/MODULE_NOT_FOUND$/.test(error?.code)) throw error;
    throw new Failure("Runtime.ImportModuleError", error.message, error);
  });
  const pick = (from) => name.slice(at + 1).split(".").reduce((value, key) => value?.[key], from);
  const handler = pick(loaded) ?? pick(loaded.default); // CommonJS modules are the default export
  if (typeof handler !== "function") {
    throw new Failure("Runtime.HandlerNotFound",
      `${path.basename(found)} exports no function ${name.slice(at + 1)}, which the handler ${name} needs`);
  }
  return handler;
}

function newContext(fields) {
  const deadline = Number(fields["lambda-runtime-deadline-ms"]);
  const client = fields["lambda-runtime-client-context"];
  return {
    awsRequestId: callId,
    invokedFunctionArn: fields["lambda-runtime-invoked-function-arn"],
    functionName: env.AWS_LAMBDA_FUNCTION_NAME,
    functionVersion: env.AWS_LAMBDA_FUNCTION_VERSION,
    memoryLimitInMB: env.AWS_LAMBDA_FUNCTION_MEMORY_SIZE,
    logGroupName: env.AWS_LAMBDA_LOG_GROUP_NAME,
    logStreamName: env.AWS_LAMBDA_LOG_STREAM_NAME,
    identity: undefined,
    clientContext: client ? JSON.parse(client) : undefined,
    callbackWaitsForEmptyEventLoop: true,
    getRemainingTimeInMillis: () => Math.max(deadline - Date.now(), 0),
  };
}

// call runs a handler of either kind: one that returns a promise, or one that calls back.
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
    whenIdle = () => resolve(null);
    const result = handler(event, context, callback);
    if (typeof result?.then !== "function") return;
    whenIdle = () => reject(new Error("the handler's promise stays open, and nothing is left that could settle it"));
    result.then(resolve, reject);
  });
}

// Handlers that stream their answer are wrapped in awslambda.streamifyResponse.
const streaming = Symbol("streams its answer");
globalThis.awslambda = {
  streamifyResponse: (handler) => Object.assign(handler, { [streaming]: true }),
  HttpResponseStream: {
    from(stream, head) {
      stream.setContentType("application/vnd.awslambda.http-integration-response");
      stream.write(JSON.stringify(head));
      stream.write(Buffer.alloc(8));
      return stream;
    },
  },
};

// Answer is a stream whose content is sent as it comes.
class Answer extends Writable {
  type = "application/octet-stream";
  begun = false;
  received = new Promise((resolve) => { this.sent = resolve; });

  setContentType(type) { this.type = type; }

  begin() {
    if (this.begun) return;
    this.begun = true;
    socket.ref().write(`POST /2018-06-01/runtime/invocation/${callId}/response HTTP/1.1\r\nHost: ${address}\r\n` +
      `Content-Type: ${this.type}\r\nLambda-Runtime-Function-Response-Mode: streaming\r\n` +
      "Trailer: Lambda-Runtime-Function-Error-Type, Lambda-Runtime-Function-Error-Body\r\n" +
      "Transfer-Encoding: chunked\r\n\r\n");
  }

  _write(part, encoding, done) {
    this.begin();
    if (part.length === 0) return done();
    socket.write(`${part.length.toString(16)}\r\n`);
    socket.write(part);
    socket.write("\r\n", done);
  }

  _final(done) {
    this.finish("");
    done();
  }

  // finish sends the end, with what went wrong, and waits until the node has all.
  finish(trailer) {
    this.begin();
    socket.write(`0\r\n${trailer}\r\n`);
    expected = this.sent;
  }
}

// stream runs a handler that streams its answer.
async function stream(handler, event, context) {
  const answer = new Answer();
  try {
    await handler(event, answer, context);
  } catch (error) {
    if (!answer.begun || answer.writableEnded) throw error;
    const [doc, kind] = describe(error);
    answer.finish(`Lambda-Runtime-Function-Error-Type: ${kind}\r\n` +
      `Lambda-Runtime-Function-Error-Body: ${Buffer.from(doc).toString("base64")}\r\n`);
    await answer.received;
    return;
  }
  if (!answer.writableEnded) answer.end();
  await answer.received;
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
  return [JSON.stringify(doc), doc.errorType];
}

// Lines of console have the time and the call, as they do on AWS.
for (const [name, level] of Object.entries({
  log: "INFO", info: "INFO", warn: "WARN", error: "ERROR", debug: "DEBUG", trace: "TRACE",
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
  const [doc, kind] = describe(error, unhandled);
  if (callId) await ask("POST", `invocation/${callId}/error`, doc, kind);
  process.exit(1);
});

// waitForFunction loads what many functions use, and waits until there is one.
async function waitForFunction() {
  await Promise.all(["crypto", "https", "stream", "url", "zlib"].map((name) => import(`node:${name}`)));
  const { status, body } = await ask("GET", "function");
  if (status !== 200) process.exit(0); // the sandbox is closed
  for (const name of Object.keys(env)) delete env[name];
  Object.assign(env, JSON.parse(body));
}

async function main() {
  let handler;
  if (env.RUBATO_SPARE) await waitForFunction();
  // Libraries and functions look here to know that they are not on a developer's machine.
  env.AWS_EXECUTION_ENV ??= `AWS_Lambda_nodejs${process.versions.node.split(".")[0]}.x`;
  try {
    handler = await load(env._HANDLER);
  } catch (error) {
    await ask("POST", "init/error", ...describe(error));
    process.exit(1);
  }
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
    whenIdle = null;
    const id = callId;
    callId = "";
    const [route, doc, kind = ""] = answer;
    next = doc === undefined ? null : await ask("POST", `invocation/${id}/${route}`, doc, kind, true); // or streamed
  }
}

main();
