// @ts-check
// All tenants with their state, limits and load, for operators. With a name, it shows that tenant.
import {api, el, link, query, remember} from "./lib.js";
import {pager, searchField} from "./pager.js";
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
 * @typedef {{search: string, state: string, offset: number}} Filter
 */

/** The rows of a page. */
const pageSize = 200;
const allStates = ["active", "suspended", "deleting", "deleted"];

/** @param {HTMLElement} root @param {{name?: string, search?: string, state?: string, offset?: string}} parameters */
export function open(root, {name, search = "", state = "", offset}) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  root.append(...name ? tenant(name, stops) : all({search, state, offset: Math.max(Number(offset) || 0, 0)}, stops));
  return closer(stops);
}

/** @param {Filter} filter @param {import("./panel.js").Stops} stops */
function all(filter, stops) {
  const list = table("Tenants", columns, t => t.name, {href: t => link("tenants", {name: t.name})});
  const summary = el("div"), text = searchField(filter.search, change);
  const states = /** @type {HTMLSelectElement} */ (el("select", {name: "state", onchange: change},
    ["", ...allStates].map(value =>
      el("option", {value, selected: value === filter.state}, value || "All but deleted"))));
  const content = el("div", {hidden: true},
    el("div", {class: "filters"}, el("label", {}, "Name", text), el("label", {}, "State", states)),
    summary, list.element);

  function change() {
    filter = {search: text.value.trim(), state: states.value, offset: 0};
    remember({...filter, offset: ""});
    notes.reload();
  }

  const notes = live(stops, 10_000, async () => {
    try {
      const asked = filter, {rows, more, missing} = await readPage(asked), end = asked.offset + rows.length;
      if (asked !== filter) return undefined;
      content.hidden = false;
      list.element.hidden = !rows.length;
      list.update(rows);
      const range = rows.length > 0 && rows.length < end + more && `${asked.offset + 1} to ${end} of `;
      patch(summary, el("p", {class: "quiet"}, range, rows.length ? count(end + more, "tenant") : "No tenants", "."),
        pager("offset", asked.offset, more && end));
      return missing.length > 0 && el("p", {class: "notice warn"}, `No stats from ${missing.join(", ")}.`);
    } catch (error) {
      if (!denied(error)) throw error;
      return el("p", {}, "This view requires an operator token.");
    }
  });
  return [titleBar(title), notes.element, content];
}

/** @param {Filter} filter @returns {Promise<{rows: Row[], more: number, missing: string[]}>} */
async function readPage({search, state, offset}) {
  const states = state ? [state] : allStates.filter(s => s !== "deleted");
  const page = await api(
    `/tenants${query({limit: pageSize, accounts: true, search, state: states, offset: offset || ""})}`);
  return {...page, rows: join(page.accounts, page.tenants)};
}

/**
 * Returns the tenants, those with the most load first. One without an account is active, and has no limits.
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
