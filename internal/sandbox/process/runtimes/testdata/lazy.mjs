// @ts-check
// A fetch handler that does the same with its lazy objects and with native ones, and lists what differs.
import { once } from "node:events";
import { inspect } from "node:util";
import { Worker } from "node:worker_threads";

/** @param {unknown} r @returns {any} */
const classOf = (r) => r instanceof Request ? Request : Response;

// After Node.js 22, native objects have private fields, which wrappers cannot reach.
const wrappable = Object.getOwnPropertySymbols(Response.error()).length > 0;

/** @param {any} r */
const readWrapped = async (r) => wrappable &&
  [r.url, r.status, [...r.headers], await (r instanceof Request ? new Request(r) : r).text(), r.bodyUsed];

/** Lists the properties of both classes. It also runs in a worker thread, whose classes are untouched. */
const describeClasses = () => [Request, Response].flatMap((c) => [c, c.prototype].flatMap((object) =>
  Reflect.ownKeys(object).map((key) => {
    const { get, value, ...attributes } = Object.getOwnPropertyDescriptor(object, key) ?? {};
    const f = get ?? value;
    return [String(key), attributes, !get, f === c, typeof f === "function" && [f.name, f.length, "prototype" in f]];
  })));
const script = `require("node:worker_threads").parentPort.postMessage((${describeClasses})())`;
const [untouched] = await once(new Worker(script, { eval: true }), "message");

/** @type {Record<string, (r: any) => unknown>} */
const common = {
  text: async (r) => [r.bodyUsed, await r.text(), r.bodyUsed],
  json: async (r) => [await r.json(), r.bodyUsed, await r.text().catch(() => "used")],
  bytes: async (r) => (await r.arrayBuffer()).byteLength,
  stream: (r) => new Response(r.body).text(),
  clone: async (r) => [await r.clone().text(), await r.text()],
  "changed header": async (r) => {
    const { headers } = r;
    r.clone();
    headers.set("content-type", "a/b");
    return [headers === r.headers, r.clone().headers.get("content-type"), (await r.blob()).type];
  },
  inspect: (r) => [String(r), inspect(r).includes("headers")],
  proxy: (r) => readWrapped(new Proxy(r, {})),
  derived: (r) => readWrapped(Object.create(r)),
  assigned: (r) => Object.assign(Object.create(Object.getPrototypeOf(r)), r).text(),
  frozen: (r) => Object.freeze(r).text(),
  borrowed: (r) => classOf(r).prototype.text.call(r),
  patched: (r) => {
    const { prototype } = classOf(r), { text } = prototype;
    prototype.text = () => "patched";
    const result = r.text();
    prototype.text = text;
    return result;
  },
  reflection: (r) => {
    const members = [];
    for (const key in r) members.push([key, typeof r[key], r[key]?.name, r[key]?.length]);
    return [members, Object.getOwnPropertyNames(r), Object.getPrototypeOf(r) === classOf(r).prototype,
      r.constructor === classOf(r), r.clone().constructor === r.constructor];
  },
};

/** @type {Record<string, (r: any) => unknown>} */
const ofRequests = {
  ...common,
  fields: (r) => [r instanceof Request, r.method, r.url, r.mode, r.signal.aborted, r.headers.get("host")],
  copy: async (r) => [await new Request(r, { method: "PUT" }).text(), r.bodyUsed],
  init: (r) => new Request("http://other/", r).text(),
  subclass: (r) => new (class extends Request {})(r).text(),
};

/** @type {Record<string, (r: any) => unknown>} */
const ofResponses = {
  ...common,
  fields: (r) => [r instanceof Response, r.status, r.statusText, r.ok, r.type, r.url, [...r.headers]],
  copy: async (r) => [new Response("other", r).status, await new Response(r.body, r).text()],
};

/** Subclasses are not lazy. @param {ResponseInit} init */
const nativeResponse = (init) => Object.setPrototypeOf(new (class extends Response {})("{}", init), Response.prototype);
const cookies = [["set-cookie", "a=1"], ["set-cookie", "b=2"]];
/** @type {any[]} */
const inits = [undefined, { status: 404, headers: cookies }, { status: 204 }, { status: 7 }, { statusText: 0 }];

/** @param {() => unknown} f */
const outcome = async (f) => {
  try {
    return JSON.stringify(await f());
  } catch (error) {
    return /** @type {Error} */ (error).name;
  }
};

/** @param {string} name @param {() => unknown} lazy @param {() => unknown} native */
async function compare(name, lazy, native) {
  const [got, want] = [await outcome(lazy), await outcome(native)];
  return got === want ? "" : `${name}: got ${got}, want ${want}\n`;
}

export default {
  /** Its path is a name in ofRequests, and its body is "{}". @param {Request} request */
  async fetch(request) {
    const name = decodeURIComponent(new URL(request.url).pathname.slice(1));
    const native = new Request(request.url, { method: "POST", headers: request.headers, body: Buffer.from("{}") });
    let differences = await compare(name, () => ofRequests[name](request), () => ofRequests[name](native));
    for (const [name, use] of Object.entries(ofResponses)) {
      for (const init of inits) {
        differences += await compare(name, () => use(new Response("{}", init)), () => use(nativeResponse(init)));
      }
      const typed = { headers: { "content-type": "application/json" } };
      differences += await compare(name, () => use(Response.json({})), () => use(nativeResponse(typed)));
    }
    differences += await compare("classes", describeClasses, () => untouched);
    const { body } = new Response(differences || "same"), stale = new Response("the overridden body");
    if (name === "proxy") return new Proxy(stale, { get: (r, key) => key === "body" ? body : Reflect.get(r, key) });
    return Object.defineProperty(name === "derived" ? Object.create(stale) : stale, "body", { value: body });
  },
};
