// @ts-check
// One tenant: its limits, this month's usage, its tokens and its latest audit records.
import {api, bytes, dateAndTime, el, link, query} from "./lib.js";
import {card, facts, live, titleBar} from "./panel.js";
import {badge, memory, stat} from "./parts.js";
import {fixedTable} from "./table.js";

/**
 * @typedef {{max_running?: number, calls_per_second?: number, memory_mb?: number, functions?: number,
 *   stored_bytes?: number, zones?: string[]}} Limits
 * @typedef {{name: string, state: string, since_ms?: number, limits: Limits}} Account
 */

/** How many tokens and audit records the page lists. */
const mostTokens = 100, mostRecords = 20;

/** @type {Object<string, string>} */
const tones = {active: "good", suspended: "warn", deleting: "bad"};

/** @param {string} state */
export const stateBadge = state => badge(state, tones[state]);

/** @param {number} n */
const number = n => n.toLocaleString("en", {maximumFractionDigits: 1});

/** @param {string} text */
const quiet = text => el("p", {class: "quiet"}, text);

/** @param {string} text */
const warning = text => el("p", {class: "notice warn"}, text);

/** @param {string} command that lists the rest @param {string} name of the tenant */
const more = (command, name) =>
  el("p", {class: "quiet"}, "More: ", el("code", {}, `rubato ${command} --tenant ${name}`));

/** Returns the names and values of the limits that are set. @param {Limits} l @returns {[string, string][]} */
export function limitTexts(l) {
  /** @type {[string, string | 0 | undefined][]} */
  const all = [
    ["Running calls per zone", l.max_running && number(l.max_running)],
    ["Calls/s per gateway", l.calls_per_second && number(l.calls_per_second)],
    ["Memory per function", l.memory_mb && memory(l.memory_mb)], ["Functions", l.functions && number(l.functions)],
    ["Storage", l.stored_bytes && bytes(l.stored_bytes)], ["Zones", l.zones?.join(", ")],
  ];
  return all.flatMap(([name, value]) => value ? [[name, value]] : []);
}

/**
 * Returns the view's elements. Each card loads separately, so an error in one hides no other.
 * @param {string} name @param {import("./panel.js").Stops} stops
 */
export function tenant(name, stops) {
  const limits = live(stops, 5000, async () => {
    /** @type {Account} */
    const a = await api(`/tenants/${encodeURIComponent(name)}`);
    const texts = limitTexts(a.limits);
    return [
      el("p", {}, stateBadge(a.state), a.since_ms ? ` since ${dateAndTime(a.since_ms)}` : null),
      texts.length ? facts(texts) : quiet("No limits."),
    ];
  });
  return [
    el("p", {}, el("a", {href: link("tenants")}, "All tenants")), titleBar(`Tenant ${name}`),
    el("div", {class: "cards halves"}, card("State and limits", limits.element),
      card("Usage this month", live(stops, 60_000, () => usage(name)).element)),
    card("Active tokens", live(stops, 10_000, () => tokens(name)).element),
    card("Latest changes", live(stops, 5000, () => changes(name)).element),
  ];
}

/** @param {string} name */
async function usage(name) {
  /**
   * @type {{month: string, missing: {message: string}[],
   *   rows: {calls: number, run_seconds: number, gb_seconds: number, stored_bytes: number}[]}}
   */
  const report = await api(`/usage${query({tenant: name, by: "tenant"})}`);
  const [sum] = report.rows;
  return [
    sum && el("div", {class: "stats"}, stat(number(sum.calls), "calls"), stat(number(sum.run_seconds), "run seconds"),
      stat(number(sum.gb_seconds), "GB-seconds"), stat(bytes(sum.stored_bytes), "mean storage")),
    quiet(`${sum ? "In" : "No usage in"} ${report.month} (UTC).`), report.missing.map(gap => warning(gap.message)),
  ];
}

/** @type {import("./table.js").Column[]} */
const tokenColumns = [
  {name: "Name", value: t => t.name},
  {name: "ID", value: t => t.id, show: t => el("code", {}, t.id)},
  {name: "Role", value: t => t.role},
  {name: "Created", value: t => dateAndTime(t.created_ms)},
  {name: "Expires", value: t => t.expires_ms ? dateAndTime(t.expires_ms) : "never"},
];

/** @param {string} name */
async function tokens(name) {
  /** @type {{tokens: object[], next?: string}} */
  const page = await api(`/tokens${query({tenant: name, limit: mostTokens})}`);
  if (!page.tokens.length) return quiet("None in the catalog. Those of a tokens file are not listed.");
  return [fixedTable("Active tokens", tokenColumns, t => t.id, page.tokens), page.next && more("token list", name)];
}

/** @type {import("./table.js").Column[]} */
const recordColumns = [
  {name: "Time", value: r => dateAndTime(r.unix_ms)},
  {name: "Author", value: r => r.author, wrap: true,
    show: r => [r.author || "unknown", !!r.author && !r.verified && [" ", badge("unverified", "warn")]]},
  {name: "Action", value: r => r.action, show: r => [r.action, !!r.former && [" ", badge("former tenant")]]},
  {name: "Name", value: r => r.name + (r.version ? ` version ${r.version}` : "")},
  {name: "Detail", value: r => r.detail, wrap: true},
];

/** @param {string} name */
async function changes(name) {
  /** @type {{records: object[], next?: string}} */
  const page = await api(`/audit${query({tenant: name, limit: mostRecords})}`);
  return [
    page.records.length ? fixedTable("Latest changes", recordColumns, r => `${r.unix_ms} ${r.revision}`, page.records) :
      quiet("None are recorded."),
    page.next && more("audit", name),
  ];
}
