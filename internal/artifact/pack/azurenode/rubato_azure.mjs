// @ts-check
// Runs an application of Azure Functions' Node.js model v4 as a fetch handler. Requests, responses and contexts come
// from the application's own @azure/functions. This file does the work of Azure's host: it routes requests, and checks
// their keys.
import { createHash, timingSafeEqual } from "node:crypto";
import fs from "node:fs";
import { load } from "./rubato_azure_core.mjs";
import { serveBuffered, serveStreamed } from "./rubato_azure_http.mjs";
import { Route } from "./rubato_azure_route.mjs";

/** @typedef {import("./rubato_azure_core.mjs").AzureFunction} AzureFunction */

const SUPPORTED_BINDINGS = ["http", "httptrigger", "timertrigger"];

/**
 * Reads the settings of Azure that turn a function off. On Linux they may have '_' in place of '.'.
 * @param {string} name
 */
function isDisabled(name) {
  const listed = [...settings.listed ?? []];
  for (const [key, value = ""] of Object.entries(process.env)) {
    const index = /^AzureFunctionsJobHost__functions__(\d{1,4})$/i.exec(key)?.[1];
    if (index) listed[Number(index)] = value;
  }
  if (listed.length > 0 && !listed.some((entry) => entry.toLowerCase() === name.toLowerCase())) return true;
  const switches = [`AzureWebJobs.${name}.Disabled`, `AzureWebJobs_${name}_Disabled`].map((s) => s.toLowerCase());
  return Object.entries(process.env).some(([key, value = ""]) =>
    switches.includes(key.toLowerCase()) && /^(1|true)$/i.test(value));
}

/**
 * Returns the variables that hold the keys of a function.
 * @param {AzureFunction} f
 */
function keyVariables(f) {
  const level = f.trigger.authLevel?.toLowerCase() ?? "function";
  if (level === "anonymous") return [];
  if (level !== "function") return ["AZURE_FUNCTIONS_MASTER_KEY"];
  const own = `AZURE_FUNCTIONS_KEY_${f.name.toUpperCase().replace(/\W/g, "_")}`;
  return ["AZURE_FUNCTIONS_KEY", own, "AZURE_FUNCTIONS_MASTER_KEY"];
}

/** @param {string} text */
const digest = (text) => createHash("sha256").update(text).digest();

/**
 * @param {AzureFunction} f
 * @param {Request} request
 * @param {URL} url
 */
function isAuthorized(f, request, url) {
  const variables = keyVariables(f);
  if (variables.length === 0) return true;
  const sent = digest(request.headers.get("x-functions-key") ?? url.searchParams.get("code") ?? "");
  return variables.some((variable) => {
    const key = process.env[variable];
    return key !== undefined && key !== "" && timingSafeEqual(digest(key), sent);
  });
}

/** @type {{files: string[], prefix: string, listed?: string[], headers?: Record<string, string>}} */
const settings = JSON.parse(fs.readFileSync("rubato_azure.json", "utf8"));
const app = await load(settings.files);

/** @type {{f: AzureFunction, route: Route}[]} */
const endpoints = [];
/** @type {Map<string, AzureFunction>} */
const timers = new Map();
/** @type {string[]} */
const unsupported = [];
for (const f of app.functions.filter(({ name }) => !isDisabled(name))) {
  const others = f.bindingTypes.filter((type) => !SUPPORTED_BINDINGS.includes(type.toLowerCase()));
  if (others.length > 0) {
    unsupported.push(`${f.name} (${others.join(", ")})`);
  } else if (f.trigger.type.toLowerCase() === "timertrigger") {
    timers.set(f.name, f);
  } else {
    endpoints.push({ f, route: new Route(`${settings.prefix}/${f.trigger.route || f.name}`, f.trigger.methods) });
  }
}
if (unsupported.length > 0) {
  console.error(`rubato: only HTTP and timer bindings are supported, and these functions have others: ` +
    `${unsupported.join(", ")}. Remove them, or turn a function off with --env AzureWebJobs_NAME_Disabled=true`);
  process.exit(1);
}
endpoints.sort((a, b) => a.route.order.localeCompare(b.route.order) || a.f.name.localeCompare(b.f.name));

/**
 * The runtime waits for the work in waitUntil before it exits. It passes that function only to a handler.
 * @type {{waitUntil: (work: Promise<unknown>) => void} | undefined}
 */
let runtime;
process.once("SIGTERM", () => {
  const terminated = app.terminate().catch(console.error);
  runtime?.waitUntil(terminated);
});

/** @param {Request} request */
function serve(request) {
  const url = new URL(request.url);
  for (const { f, route } of endpoints) {
    const params = route.match(request.method, url.pathname);
    if (!params) continue;
    if (!isAuthorized(f, request, url)) {
      const variables = keyVariables(f);
      const hasKey = variables.some((variable) => process.env[variable]);
      if (!hasKey) console.error(`${f.name} rejects all requests until the secret ${variables[0]} has its key`);
      return new Response(null, { status: 401 });
    }
    return app.streamURL ? serveStreamed(f, request, params, app.streamURL) : serveBuffered(f, request, params);
  }
  return new Response(null, { status: 404 });
}

export default {
  /**
   * @param {Request} request
   * @param {unknown} _env
   * @param {typeof runtime} context
   */
  async fetch(request, _env, context) {
    runtime = context;
    const response = await serve(request);
    for (const [name, value] of Object.entries(settings.headers ?? {})) {
      if (!response.headers.has(name)) response.headers.set(name, value);
    }
    return response;
  },

  /**
   * The runtime calls this only for schedules. They name the timer in place of a Worker's cron expression.
   * @param {{cron: string}} tick
   */
  async scheduled({ cron: name }) {
    const f = timers.get(name);
    if (!f && isDisabled(name)) return;
    if (!f) throw new Error(`there is no timer ${name}: want one of [${[...timers.keys()].join(", ")}]`);
    // Azure also gives a timer no ScheduleStatus if it does not monitor that timer.
    const timer = { Schedule: { AdjustForDST: true }, ScheduleStatus: null, IsPastDue: false };
    await f.invoke({ data: { json: JSON.stringify(timer) } });
  },
};
