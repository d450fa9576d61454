// @ts-check
// This Worker gets all requests, and does what Cloudflare's network does in front of the user's Worker: it serves
// static assets, negotiates compression, and sends cron triggers.
import { Assets } from "./assets.mjs";

/**
 * @typedef {object} Worker
 * @property {(request: Request, init: object) => Promise<Response>} fetch
 * @property {(tick: {cron: string, scheduledTime: Date}) => Promise<{outcome: string}>} scheduled
 *
 * @typedef {object} Env
 * @property {import("./assets.mjs").Site} SITE
 * @property {import("./assets.mjs").Files} FILES
 * @property {Worker} [WORKER] is missing for a static site
 */

/** @type {Assets | undefined} */
let compiled;

/** @param {Env} env */
function assetsOf(env) {
  compiled ??= new Assets(env.SITE, env.FILES);
  return compiled;
}

/**
 * A schedule's request has this URL. A visitor's may have it too, but gateways give it X-Forwarded-For.
 * @param {Request} request
 */
function isTick(request) {
  return request.url.startsWith("http://localhost/cdn-cgi/handler/scheduled?") &&
    !request.headers.has("x-forwarded-for");
}

/**
 * @param {Request} request
 * @param {Worker} worker
 */
async function tick(request, worker) {
  const cron = new URL(request.url).searchParams.get("cron") ?? "";
  const scheduledTime = new Date(request.headers.get("x-scheduled-time") ?? Date.now());
  const { outcome } = await worker.scheduled({ cron, scheduledTime });
  if (outcome !== "ok") throw new Error(`the scheduled handler failed: ${outcome}`);
  return new Response(null, { status: 204 });
}

/**
 * Reports whether an Accept-Encoding allows an encoding.
 * @param {string | null} header
 * @param {string} encoding
 */
function accepts(header, encoding) {
  const entries = (header ?? "").toLowerCase().split(",").map((entry) => entry.split(";").map((part) => part.trim()));
  const entry = entries.find(([name]) => name === encoding) ?? entries.find(([name]) => name === "*");
  return entry !== undefined && !/^q=0(\.0*)?$/.test(entry[1] ?? "");
}

/**
 * A Worker that forwards a request must get a response that workerd can decode, and a visitor one that it can read.
 * @param {Request} request
 * @param {Env} env
 * @param {Worker} worker
 */
async function callWorker(request, env, worker) {
  const accepted = request.headers.get("accept-encoding");
  const headers = new Headers(request.headers);
  headers.set("accept-encoding", env.SITE.encodings.filter((name) => accepts(accepted, name)).join(", ") || "identity");
  // Gateways pass this header on only from a trusted proxy.
  const country = request.headers.get("cf-ipcountry") ?? undefined;
  const response = await worker.fetch(request, { headers, cf: { country } });
  const encoding = response.headers.get("content-encoding") ?? "";
  if (!["br", "gzip"].includes(encoding) || accepts(accepted, encoding)) return response;
  const decoded = new Response(response.body, response); // workerd encodes a body by its label
  decoded.headers.delete("content-encoding");
  decoded.headers.delete("content-length");
  return decoded;
}

/**
 * @param {Request} request
 * @param {Env} env
 */
function route(request, env) {
  if (!env.WORKER) return assetsOf(env).fetch(request);
  if (isTick(request)) return tick(request, env.WORKER);
  if (assetsOf(env).claims(request)) return assetsOf(env).fetch(request);
  return callWorker(request, env, env.WORKER);
}

export default {
  /**
   * @param {Request} request
   * @param {Env} env
   */
  async fetch(request, env) {
    try {
      return await route(request, env);
    } catch (error) {
      console.error(error);
      return new Response("the function failed; its log has the reason\n", { status: 500 });
    }
  },
};

// The Worker's binding for its assets.
export const assets = {
  /**
   * @param {Request} request
   * @param {Env} env
   */
  fetch: (request, env) => assetsOf(env).fetch(request),
};

// The server behind the Cache API. It stores nothing, which a cache may do.
export const cache = {
  /** @param {Request} request */
  async fetch(request) {
    if (request.method === "GET") return new Response(null, { status: 504, headers: { "cf-cache-status": "MISS" } });
    if (request.method !== "PUT") return new Response(null, { status: 404 });
    await request.body?.pipeTo(new WritableStream());
    return new Response(null, { status: 204 });
  },
};
