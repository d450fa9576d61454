// @ts-check
// Sends CloudFront's four events to unchanged Lambda@Edge handlers, in front of an origin. It has no cache, so each
// request is a cache miss. See README.md for its variables.

/**
 * @typedef {Record<string, string>} Env
 * @typedef {Record<string, {key?: string, value: string}[]>} EventHeaders by name in lower case
 *
 * @typedef {object} Origin
 * @property {string} protocol
 * @property {string} domainName
 * @property {number} port
 * @property {string} path
 * @property {EventHeaders} customHeaders
 *
 * @typedef {object} EventRequest
 * @property {string} clientIp
 * @property {string} method
 * @property {string} uri
 * @property {string} querystring
 * @property {EventHeaders} headers
 * @property {{action: string, encoding: string, data: string, inputTruncated: boolean}} [body]
 * @property {{custom?: Origin}} [origin]
 *
 * @typedef {{status: string, headers?: EventHeaders, body?: string, bodyEncoding?: string}} EventResponse
 */

/** Handlers see this much of a request's body, as CloudFront's origin triggers do. */
const MAX_VISIBLE_BYTES = 1 << 20;
/** A request's body is held in memory. */
const MAX_BODY_BYTES = 16 << 20;

/** @param {Iterable<[string, string]>} fields */
function toEventHeaders(fields) {
  /** @type {EventHeaders} */
  const headers = Object.create(null);
  for (const [key, value] of fields) {
    headers[key] ??= [];
    headers[key].push({ key, value });
  }
  return headers;
}

/** @param {EventHeaders} [eventHeaders] */
function fromEventHeaders(eventHeaders = {}) {
  const headers = new Headers();
  for (const [name, fields] of Object.entries(eventHeaders)) {
    for (const { value } of fields) headers.append(name, value);
  }
  return headers;
}

/**
 * @param {string} data
 * @param {string} [encoding]
 */
const decode = (data, encoding) => Buffer.from(data, encoding === "base64" ? "base64" : "utf8");

/**
 * Calls the function for an event, if the variable of that name has one. It returns what the function returns.
 * @param {Env} env
 * @param {string} requestId
 * @param {string} eventType
 * @param {{request: EventRequest, response?: EventResponse}} records
 */
async function trigger(env, requestId, eventType, records) {
  const name = env[eventType.toUpperCase().replace("-", "_")];
  if (!name) return records.response ?? records.request;
  const distributionDomainName = records.request.headers.host?.[0].value;
  const config = { eventType, requestId, distributionDomainName, distributionId: env.K_SERVICE };
  const body = JSON.stringify({ Records: [{ cf: { config, ...records } }] });
  const result = await fetch(`${env.RUBATO_CALLS_URL}/v1/functions/${name}/invoke`, { method: "POST", body });
  if (!result.ok) throw new Error(`${name}: ${await result.text()}`);
  return result.json();
}

/**
 * @param {EventResponse} response
 * @param {ReadableStream | null} originBody is sent unless a handler has set a body
 */
function respond({ status, headers, body, bodyEncoding }, originBody = null) {
  const init = { status: Number(status), headers: fromEventHeaders(headers) };
  if (body === undefined && ![204, 304].includes(init.status)) return new Response(originBody, init);
  originBody?.cancel();
  init.headers.delete("content-length");
  return new Response(body ? decode(body, bodyEncoding) : null, init);
}

/**
 * Returns undefined for a body above the limit.
 * @param {Request} request
 */
async function readBody(request) {
  const chunks = [];
  let length = 0;
  for await (const chunk of /** @type {AsyncIterable<Uint8Array>} */ (request.body ?? [])) {
    length += chunk.length;
    if (length > MAX_BODY_BYTES) return undefined;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/**
 * @param {Request} request
 * @param {Buffer} body
 * @returns {EventRequest}
 */
function toEventRequest(request, body) {
  const url = new URL(request.url);
  // Handlers trust the headers that CloudFront adds, so a visitor must not set them.
  const fields = [...request.headers].filter(([name]) => !name.startsWith("cloudfront-"));
  return {
    clientIp: request.headers.get("cf-connecting-ip") ?? "",
    method: request.method,
    uri: url.pathname,
    querystring: url.search.slice(1),
    headers: toEventHeaders(fields),
    body: {
      action: "read-only",
      encoding: "base64",
      data: body.subarray(0, MAX_VISIBLE_BYTES).toString("base64"),
      inputTruncated: body.length > MAX_VISIBLE_BYTES,
    },
  };
}

/**
 * @param {string} url
 * @returns {Origin}
 */
function toOrigin(url) {
  const { protocol, hostname, port, pathname } = new URL(url);
  return {
    protocol: protocol.slice(0, -1),
    domainName: hostname,
    port: Number(port || (protocol === "https:" ? 443 : 80)),
    path: pathname.replace(/\/$/, ""),
    customHeaders: {},
  };
}

/**
 * @param {EventRequest} request
 * @param {Buffer<ArrayBuffer>} original is the visitor's body
 */
function askOrigin(request, original) {
  const origin = request.origin?.custom;
  if (!origin || !request.uri.startsWith("/")) throw new Error("want a custom origin, and a uri that begins with /");
  const url = new URL(`${origin.protocol}://${origin.domainName}:${origin.port}${origin.path}${request.uri}`);
  url.search = request.querystring;
  const headers = fromEventHeaders({ ...request.headers, ...origin.customHeaders });
  headers.delete("content-length");
  const body = request.body?.action === "replace" ? decode(request.body.data, request.body.encoding) : original;
  return fetch(url, { method: request.method, headers, body: body.length > 0 ? body : null, redirect: "manual" });
}

export default {
  /**
   * @param {Request} visit
   * @param {Env} env
   */
  async fetch(visit, env) {
    const id = visit.headers.get("x-request-id") ?? crypto.randomUUID();
    const sent = await readBody(visit);
    if (!sent) return new Response(null, { status: 413 });
    const viewerRequest = await trigger(env, id, "viewer-request", { request: toEventRequest(visit, sent) });
    if (viewerRequest.status) return respond(viewerRequest); // a handler may respond itself

    const origin = { custom: toOrigin(env.ORIGIN) };
    const request = await trigger(env, id, "origin-request", { request: { ...viewerRequest, origin } });
    let response = request;
    let originBody = null;
    if (!request.status) {
      const received = await askOrigin(request, sent);
      originBody = received.body;
      const { status, statusText: statusDescription } = received;
      const head = { status: String(status), statusDescription, headers: toEventHeaders(received.headers) };
      response = await trigger(env, id, "origin-response", { request, response: head });
      if (received.status >= 400) return respond(response, originBody); // CloudFront skips the last event then
    }

    const { body, bodyEncoding, ...head } = { headers: {}, ...response }; // a generated response may have none
    const changed = await trigger(env, id, "viewer-response", { request: viewerRequest, response: head });
    return respond({ body, bodyEncoding, ...changed, status: head.status }, originBody);
  },
};
