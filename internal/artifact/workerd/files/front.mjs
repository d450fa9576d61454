// @ts-check
// This Worker gets all requests, and does what Cloudflare's network does in front of the user's Worker: it serves
// static assets, and sends cron triggers.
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
 * @param {Request} request
 * @param {Env} env
 */
function route(request, env) {
  if (!env.WORKER) return assetsOf(env).fetch(request);
  if (isTick(request)) return tick(request, env.WORKER);
  if (assetsOf(env).claims(request)) return assetsOf(env).fetch(request);
  // Gateways pass this header on only from a trusted proxy.
  const country = request.headers.get("cf-ipcountry") ?? undefined;
  return env.WORKER.fetch(request, { cf: { country } });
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
