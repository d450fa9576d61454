// @ts-check
// A fetch handler that does the same with its lazy objects and with native ones, and lists what differs.
import { inspect } from "node:util";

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
};

/** @type {Record<string, (r: any) => unknown>} */
const ofRequests = {
  ...common,
  fields: (r) => [r instanceof Request, r.method, r.url, r.redirect, r.signal.aborted, r.headers.get("host")],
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

const Native = class extends Response {}; // subclasses are not lazy
const cookies = [["set-cookie", "a=1"], ["set-cookie", "b=2"]];
/** @type {any[]} */
const inits = [undefined, { status: 404, headers: cookies }, { status: 204 }, { status: 7 }];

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
        differences += await compare(name, () => use(new Response("{}", init)), () => use(new Native("{}", init)));
      }
      const typed = { headers: { "content-type": "application/json" } };
      differences += await compare(name, () => use(Response.json({})), () => use(new Native("{}", typed)));
    }
    return new Response(differences || "same");
  },
};
