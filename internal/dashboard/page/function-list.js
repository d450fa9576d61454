// @ts-check
// All functions with their rates, errors, latencies and cold starts.
import {errors, errorsCell, gaps, latency, noCalls, period, rangePicker, readActivity} from "./activity.js";
import {api, el, remember} from "./lib.js";
import {live, titleBar} from "./panel.js";
import {denied, few, functionLink, memory, percent, short} from "./parts.js";
import {patch} from "./patch.js";
import {table} from "./table.js";

/**
 * Returns the functions of all tenants for operators, else the caller's. Each gets an id ("tenant/name"), a label, and
 * for a model the name by which other views know it. appID is "tenant/application", or "" without an application.
 * @returns {Promise<any[]>}
 */
export async function allFunctions() {
  const all = await api("/functions?all=1").catch(error => {
    if (denied(error)) return api("/functions");
    throw error;
  });
  return all.map((/** @type {any} */ f) => {
    const id = `${f.tenant}/${f.name}`, model = f.model?.toLowerCase().replace(/:latest$/, "");
    return {...f, id, model, label: model ?? short(id), appID: f.app ? `${f.tenant}/${f.app}` : ""};
  });
}

/** @param {any} f as in /v1/functions @returns {string} */
export function kind(f) {
  if (f.model) return "model";
  if (f.runtime === "wasm") return "WebAssembly";
  const from = f.package === "image" ? "image" : f.interpreter || "binary";
  return `${f.web ? "web server" : "handler"} (${from})`;
}

/**
 * @param {HTMLElement} root @param {number} minutes @param {import("./panel.js").Stops} stops
 * @param {string} [app] shows only the functions with this appID
 */
export function functionList(root, minutes, stops, app = "") {
  const functions = table("Functions", columns(minutes), f => f.id);
  functions.element.hidden = true;
  const apps = /** @type {HTMLSelectElement} */ (el("select", {name: "app", onchange: () => {
    app = apps.value;
    remember({app});
    notes.reload();
  }}));
  const filters = el("div", {class: "filters", hidden: true}, el("label", {}, "Application", apps));
  const notes = live(stops, 5000, async () => {
    const [all, a] = await Promise.all([allFunctions(), readActivity("", {minutes}).catch(error => error)]);
    const stats = new Map((a.functions ?? []).map((/** @type {any} */ f) => [f.function, f]));
    const known = [...new Set([app, ...all.map(f => f.appID)])].filter(Boolean).sort();
    patch(apps, ["", ...known].map(value => el("option", {value}, short(value) || "All")));
    apps.value = app;
    filters.hidden = !known.length;
    const shown = all.filter(f => !app || f.appID === app);
    functions.element.hidden = !shown.length;
    functions.update(shown.map(f => ({...f, stats: stats.get(f.id) ?? noCalls})));
    if (app && !shown.length) return el("p", {}, `Application ${short(app)} has no functions.`);
    if (!all.length) {
      return el("p", {}, "No functions yet. Deploy an example: ", el("code", {}, "rubato deploy --example upper"));
    }
    return a instanceof Error ? el("p", {class: "notice warn"}, `No statistics: ${a.message}`) : [gaps(a), period(a)];
  });
  root.append(titleBar("Functions", rangePicker("function", minutes)), filters, notes.element, functions.element);
}

/** @param {number} minutes @returns {import("./table.js").Column[]} */
const columns = minutes => [
  {name: "Function", value: f => f.label, show: f => functionLink(f.id, f.model)},
  {name: "Calls/s", value: f => f.stats.per_second, num: true, show: f => few(f.stats.per_second)},
  {name: "Errors", value: f => errors(f.stats), num: true, title: "Failed and rejected calls",
    show: f => errorsCell(f.stats, {minutes, function: f.id})},
  {name: "p50", value: f => f.stats.p50_ms, num: true, show: f => latency(f.stats.p50_ms)},
  {name: "p99", value: f => f.stats.p99_ms, num: true, show: f => latency(f.stats.p99_ms)},
  {name: "Cold starts", value: f => f.stats.cold / (f.stats.calls || 1), num: true,
    show: f => percent(f.stats.cold / f.stats.calls)},
  {name: "Application", value: f => f.app ?? ""},
  {name: "Kind", value: kind},
  {name: "Version", value: f => f.version, num: true},
  {name: "Memory", value: f => f.memory_mb, num: true, show: f => memory(f.memory_mb)},
];
