// @ts-check
// The list of functions, with their rates, errors, latencies and cold starts.
import {errors, errorsCell, gaps, latency, noCalls, period, rangePicker, readActivity} from "./activity.js";
import {api, currentView, el, query, remember} from "./lib.js";
import {pager, searchField} from "./pager.js";
import {live, titleBar} from "./panel.js";
import {denied, few, functionLink, matches, memory, percent, short} from "./parts.js";
import {patch} from "./patch.js";
import {table} from "./table.js";

/** The rows of a page. */
const pageSize = 100;

/**
 * Returns the first functions of all tenants for operators, else of the caller. Each gets an id ("tenant/name"), a
 * label, and for a model the name by which other views know it. appID is "tenant/application", or "" without one.
 * @param {number} limit
 * @param {{search?: string, app?: string, after?: string, sort?: string, function?: string[]}} [filter] as in
 *   /v1/functions; after is an id
 * @returns {Promise<any[]>}
 */
export async function findFunctions(limit, filter = {}) {
  const {after = ""} = filter;
  /** @param {number} [most] @returns {Promise<any[]>} */
  const read = most => api(`/functions${query({all: 1, limit: most, ...filter})}`).catch(error => {
    if (denied(error)) return api(`/functions${query({limit: most, ...filter, after: after.split("/").at(-1)})}`);
    throw error;
  });
  return (await read(limit)).map(f => {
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
 * @param {{app?: string, search?: string, after?: string}} parameters app is an appID
 */
export function functionList(root, minutes, stops, {app = "", search = "", after = ""}) {
  const functions = table("Functions", columns(minutes), f => f.id, {sorted: () => notes.reload()});
  functions.element.hidden = true;
  let filter = {app, search, after};
  const change = () => {
    filter = {app: apps.value, search: text.value.trim(), after: ""};
    remember(filter);
    notes.reload();
  };
  const apps = /** @type {HTMLSelectElement} */ (el("select", {name: "app", onchange: change},
    el("option", {value: app})));
  const text = searchField(search, change), appField = el("label", {hidden: true}, "Application", apps);
  const knownApps = new Set(["", app]);
  const notes = live(stops, 5000, async () => {
    const asked = filter, sort = currentView()[1].sort;
    const [found, a] = await Promise.all(
      [findFunctions(pageSize + 1, asked), readActivity("", {minutes}).catch(error => error)]);
    const stats = new Map((a.functions ?? []).map((/** @type {any} */ f) => [f.function, f]));
    const next = found.length > pageSize ? found[pageSize - 1].id : "";
    const top = (next || asked.after) && !asked.app ? highest(stats, asked.search, minutes) : [];
    const ranked = top.length ? await findFunctions(pageSize, {function: top}) : [];
    const shown = ranked.length ? ranked : found.slice(0, pageSize);
    if (asked !== filter || sort !== currentView()[1].sort) return undefined;
    for (const f of shown) knownApps.add(f.appID);
    patch(apps, [...knownApps].sort().map(value => el("option", {value}, short(value) || "All")));
    apps.value = asked.app;
    appField.hidden = knownApps.size === 1;
    functions.element.hidden = !shown.length;
    functions.update(shown.map(f => ({...f, stats: stats.get(f.id) ?? noCalls})));
    if (!shown.length) return [el("p", {}, whyNone(asked)), pager("after", asked.after, "")];
    return [a instanceof Error ? el("p", {class: "notice warn"}, `No statistics: ${a.message}`) : [gaps(a), period(a)],
      ranked.length ? el("p", {class: "quiet"}, `Up to ${pageSize} functions with calls. Sort by name to list all.`) :
        pager("after", asked.after, next)];
  });
  root.append(titleBar("Functions", rangePicker("function", minutes)),
    el("div", {class: "filters"}, el("label", {}, "Name", text), appField), notes.element, functions.element);
}

/**
 * Returns the ids of the functions with the highest values, if the table is sorted by a statistic in that order. So the
 * function with the most errors comes first, on whichever page its name is.
 * @param {Map<string, any>} stats by id @param {string} search @param {number} minutes
 */
function highest(stats, search, minutes) {
  const column = statistics(minutes).find(c => `-${c.name}` === currentView()[1].sort);
  if (!column) return [];
  const value = (/** @type {string} */ id) => Number(column.value({stats: stats.get(id)}));
  return [...stats.keys()].filter(Boolean).filter(id => matches(id, search))
    .sort((a, b) => value(b) - value(a)).slice(0, pageSize);
}

/** @param {{app: string, search: string, after: string}} filter */
function whyNone({app, search, after}) {
  if (search || after) return "No functions match.";
  if (app) return `Application ${short(app)} has no functions.`;
  return ["No functions yet. Deploy an example: ", el("code", {}, "rubato deploy --example upper")];
}

/** @param {number} minutes @returns {import("./table.js").Column[]} */
const statistics = minutes => [
  {name: "Calls/s", value: f => f.stats.per_second, num: true, show: f => few(f.stats.per_second)},
  {name: "Errors", value: f => errors(f.stats), num: true, title: "Failed and rejected calls",
    show: f => errorsCell(f.stats, {minutes, function: f.id})},
  {name: "p50", value: f => f.stats.p50_ms, num: true, show: f => latency(f.stats.p50_ms)},
  {name: "p99", value: f => f.stats.p99_ms, num: true, show: f => latency(f.stats.p99_ms)},
  {name: "Cold starts", value: f => f.stats.cold / (f.stats.calls || 1), num: true,
    show: f => percent(f.stats.cold / f.stats.calls)},
];

/** @param {number} minutes @returns {import("./table.js").Column[]} */
const columns = minutes => [
  {name: "Function", value: f => f.label, show: f => functionLink(f.id, f.model)},
  ...statistics(minutes),
  {name: "Application", value: f => f.app ?? ""},
  {name: "Kind", value: kind},
  {name: "Version", value: f => f.version, num: true},
  {name: "Memory", value: f => f.memory_mb, num: true, show: f => memory(f.memory_mb)},
];
