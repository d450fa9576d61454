// @ts-check
// Passes an HTTP request to an Azure function, and its output back, in the two ways that @azure/functions knows.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { Readable, pipeline } from "node:stream";

/**
 * @typedef {import("./rubato_azure_core.mjs").AzureFunction} AzureFunction
 *
 * @typedef {object} Cookie has its optional attributes in wrappers, as Protocol Buffers do.
 * @property {string} name
 * @property {string} value
 * @property {string} sameSite is "none" if it is not set
 * @property {{value: {seconds: number}}} [expires]
 * @property {{value: number}} [maxAge]
 * @property {{value: string}} [domain]
 * @property {{value: string}} [path]
 * @property {{value: boolean}} [secure]
 * @property {{value: boolean}} [httpOnly]
 *
 * @typedef {object} HttpOutput
 * @property {string} statusCode
 * @property {Record<string, string>} headers
 * @property {Cookie[]} cookies
 * @property {{bytes?: Uint8Array<ArrayBuffer>}} [body]
 */

/** Azure's limit for a request's body, unless that is streamed. */
const MAX_BODY_BYTES = 100 << 20;

/** @param {Cookie} cookie */
function formatCookie({ name, value, sameSite, expires, maxAge, domain, path, secure, httpOnly }) {
  const parts = [`${name}=${encodeURIComponent(value)}`];
  if (expires) parts.push(`expires=${new Date(expires.value.seconds * 1000).toUTCString()}`);
  if (maxAge) parts.push(`max-age=${maxAge.value}`);
  if (domain) parts.push(`domain=${domain.value}`);
  parts.push(`path=${path?.value ?? "/"}`);
  if (secure?.value) parts.push("secure");
  if (sameSite !== "none") parts.push(`samesite=${sameSite === "explicitNone" ? "none" : sameSite}`);
  if (httpOnly?.value) parts.push("httponly");
  return parts.join("; ");
}

/**
 * Returns undefined for a body above the limit.
 * @param {Request} request
 */
async function readBody(request) {
  const reader = request.body?.getReader();
  const chunks = [];
  let length = 0;
  while (reader) {
    const { value } = await reader.read();
    if (!value) break;
    length += value.length;
    if (length > MAX_BODY_BYTES) return undefined;
    chunks.push(value);
  }
  return Buffer.concat(chunks);
}

/**
 * By default, the request is the trigger's data, and the response is an output.
 * @param {AzureFunction} f
 * @param {Request} request
 * @param {Record<string, string>} params
 */
export async function serveBuffered(f, request, params) {
  const bytes = await readBody(request);
  if (!bytes) return new Response(null, { status: 413 });
  const { method, url } = request;
  const body = bytes.length > 0 ? { bytes } : undefined;
  const http = { method, url, params, body, headers: Object.fromEntries(request.headers) };
  const { returnValue, outputData } = await f.invoke({ data: { http }, headers: request.headers });
  const output = returnValue?.http ?? outputData?.[0]?.data?.http;
  if (!output) return new Response(null, { status: 204 });
  const headers = new Headers(output.headers);
  for (const cookie of output.cookies) headers.append("set-cookie", formatCookie(cookie));
  const content = output.body?.bytes;
  return new Response(content?.length ? content : null, { status: Number(output.statusCode), headers });
}

/**
 * Sends a request to the package's server. fetch would decode the function's compressed body, and time out after 300 s.
 * @param {Request} request
 * @param {string} server
 * @param {string} id
 * @param {AbortSignal} signal
 */
async function relay(request, server, id, signal) {
  const url = new URL(request.url);
  const scheme = url.protocol.slice(0, -1);
  const sent = httpRequest(server, {
    method: request.method,
    path: url.pathname + url.search,
    headers: { "x-ms-invocation-id": id, "x-forwarded-host": url.host, "x-forwarded-proto": scheme },
    signal,
  });
  sent.on("error", () => {}); // after the response has begun, its body reports the error
  if (request.body) {
    sent.setHeader("transfer-encoding", "chunked"); // otherwise the body of a DELETE would have no framing
    sent.flushHeaders();
    pipeline(/** @type {AsyncIterable<Uint8Array>} */ (/** @type {unknown} */ (request.body)), sent, () => {});
  } else {
    sent.end();
  }
  const [received] = /** @type {[import("node:http").IncomingMessage]} */ (await once(sent, "response"));
  const headers = new Headers();
  for (const [name, values = []] of Object.entries(received.headersDistinct)) {
    for (const value of values) headers.append(name, value);
  }
  const status = received.statusCode ?? 500;
  if ([204, 205, 304].includes(status)) {
    received.resume();
    return new Response(null, { status, headers });
  }
  const body = Readable.toWeb(received, { strategy: { highWaterMark: 1 } });
  return new Response(/** @type {ReadableStream} */ (/** @type {unknown} */ (body)), { status, headers });
}

/**
 * With enableHttpStream, the body and the response pass through the package's own server. It pairs that request with
 * the invocation by an ID. The headers and the route's parameters are the invocation's metadata.
 * @param {AzureFunction} f
 * @param {Request} request
 * @param {Record<string, string>} params
 * @param {string} server
 */
export async function serveStreamed(f, request, params, server) {
  const id = randomUUID();
  const aborter = new AbortController();
  request.signal.addEventListener("abort", () => aborter.abort());
  const response = relay(request, server, id, aborter.signal);

  /** @type {Record<string, object>} */
  const triggerMetadata = Object.fromEntries(Object.entries(params).map(([name, string]) => [name, { string }]));
  const { headers } = request;
  triggerMetadata.Headers = { json: JSON.stringify(Object.fromEntries(headers)) };
  const finished = f.invoke({ id, data: { http: {} }, triggerMetadata, fallback: { status: 204 }, headers });
  // The package's server never completes the response of a function that has failed.
  finished.catch(() => aborter.abort());
  try {
    return await response;
  } catch (error) {
    await finished; // its error is the cause, if it has one
    throw error;
  }
}
