// @ts-check
// All tenants with their state, limits and load, for operators. With a name, it shows that tenant.
import {api, el, link, remember} from "./lib.js";
import {closer, live, titleBar} from "./panel.js";
import {count, denied, percent} from "./parts.js";
import {patch} from "./patch.js";
import {table} from "./table.js";
import {limitTexts, stateBadge, tenant} from "./tenant.js";

export const title = "Tenants";

/**
 * @typedef {import("./tenant.js").Account} Account
 * @typedef {{tenant: string, functions: number, running: number, waiting: number, share: number,
 *   refused: {count: number}[]}} Load
 * @typedef {Account & Partial<Load>} Row
 */

/** The most rows that the table has. Filters and order apply to all tenants first. */
const mostShown = 200;
/** The most tenants whose load a gateway lists, those with the most load first. */
const mostLoads = 10_000;

/** @param {HTMLElement} root @param {{name?: string, search?: string, state?: string}} parameters */
export function open(root, {name, search = "", state = ""}) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  root.append(...name ? tenant(name, stops) : all(search, state, stops));
  return closer(stops);
}

/** @param {string} search @param {string} state @param {import("./panel.js").Stops} stops */
function all(search, state, stops) {
  /** @type {Row[]} */
  let rows = [];
  const list = table("Tenants", columns, t => t.name, {href: t => link("tenants", {name: t.name}), most: mostShown});
  const summary = el("p", {class: "quiet"});
  const text = /** @type {HTMLInputElement} */ (el("input", {type: "search", name: "search", value: search,
    placeholder: "All", oninput: filter}));
  const states = /** @type {HTMLSelectElement} */ (el("select", {name: "state", onchange: filter},
    ["", "active", "suspended", "deleting", "deleted"].map(value =>
      el("option", {value, selected: value === state}, value || "All but deleted"))));
  const content = el("div", {hidden: true},
    el("div", {class: "filters"}, el("label", {}, "Name", text), el("label", {}, "State", states)),
    summary, list.element);

  function filter() {
    remember({search: text.value, state: states.value});
    draw();
  }

  function draw() {
    const part = text.value.trim().toLowerCase();
    const found = rows.filter(t =>
      t.name.includes(part) && (states.value ? t.state === states.value : t.state !== "deleted"));
    list.element.hidden = !found.length;
    list.update(found);
    patch(summary, found.length < rows.length && `${found.length} of `, count(rows.length, "tenant"),
      found.length > mostShown && `; the first ${mostShown} are shown`, ".");
  }

  const notes = live(stops, 10_000, async () => {
    try {
      const [accounts, load] = await Promise.all([api("/accounts"), api(`/tenants?limit=${mostLoads}`)]);
      rows = join(accounts, load.tenants);
      content.hidden = false;
      draw();
      return load.missing.length > 0 && el("p", {class: "notice warn"}, `No stats from ${load.missing.join(", ")}.`);
    } catch (error) {
      if (!denied(error)) throw error;
      return el("p", {}, "This view requires an operator token.");
    }
  });
  return [titleBar(title), notes.element, content];
}

/**
 * Returns all tenants, those with the most load first. One without an account is active, and has no limits.
 * @param {Account[]} accounts @param {Load[]} loads @returns {Row[]}
 */
function join(accounts, loads) {
  /** @type {Map<string, Row>} */
  const rows = new Map(loads.map(l => [l.tenant, {...l, name: l.tenant, state: "active", limits: {}}]));
  rows.delete(""); // it has what belongs to no tenant
  for (const a of accounts) rows.set(a.name, {...rows.get(a.name), ...a});
  return [...rows.values()];
}

/** @param {Row} t */
const limits = t => limitTexts(t.limits).map(([name, value]) => `${name}: ${value}`).join(" · ") || "none";

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Tenant", value: t => t.name, show: t => el("a", {href: link("tenants", {name: t.name})}, t.name)},
  {name: "State", value: t => t.state, show: t => stateBadge(t.state)},
  {name: "Functions", value: t => t.functions ?? 0, num: true},
  {name: "Running", value: t => t.running ?? 0, num: true, title: "Slots in use"},
  {name: "Waiting", value: t => t.waiting ?? 0, num: true, title: "Calls that wait"},
  {name: "Share", value: t => t.share ?? 0, num: true, show: t => percent(t.share ?? 0),
    title: "Share of the slot time that all tenants have used in the last few minutes"},
  {name: "Rejected", num: true, title: "Requests rejected in the last 5 to 10 minutes",
    value: (/** @type {Row} */ t) => (t.refused ?? []).reduce((sum, r) => sum + r.count, 0)},
  {name: "Limits", value: limits, wrap: true},
];
