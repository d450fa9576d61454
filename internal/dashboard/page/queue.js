// @ts-check
// The tenant's unfinished asynchronous calls in one zone, in pages, with a button that cancels them.
import {api, el, link, ms, query, remember, time} from "./lib.js";
import {pager} from "./pager.js";
import {closer, live, titleBar} from "./panel.js";
import {badge, change, confirmed, count} from "./parts.js";
import {fixedTable} from "./table.js";

export const title = "Queue";

const pageSize = 50;

/**
 * @typedef {{function?: string, group?: string, zone?: string}} Filter
 * @typedef {{zone: string, failed: number, lost: boolean, canceled: boolean}} Group
 * @typedef {{calls: {id: string}[] | null, next?: string, total: number, canceling: number, incomplete?: boolean}} Page
 */

/** @param {HTMLElement} root @param {Filter & {after?: string}} parameters */
export function open(root, {function: name, group, zone, after = ""}) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  /** @type {Filter} */
  const filter = {function: name, group, zone};
  /** @param {keyof Filter} key */
  const clear = key => {
    filter[key] = "";
    /** @type {HTMLInputElement} */ (root.querySelector(`[name=${key}]`)).value = "";
  };
  /** @param {keyof Filter} key @param {string} label @param {string} placeholder */
  const field = (key, label, placeholder) => el("label", {}, label, el("input", {
    type: "search", name: key, value: filter[key], placeholder,
    onchange: (/** @type {{target: HTMLInputElement}} */ {target}) => {
      filter[key] = target.value.trim();
      if (key !== "zone") clear(key === "group" ? "function" : "group"); // the list takes only one of them
      after = "";
      remember({...filter, after});
      list.reload();
    },
  }));
  const list = live(stops, 2000, async reload => {
    const asked = {...filter};
    /** @type {Group | undefined} */
    let status;
    if (asked.group) {
      status = await api(`/groups/${encodeURIComponent(asked.group)}${query({zone: asked.zone})}`);
      asked.zone = status?.zone;
    }
    /** @type {Page} */
    const page = await api(`/queue${query({...asked, after, limit: pageSize})}`);
    const cancelable = Boolean(asked.function || asked.group) && page.total > page.canceling;
    const onclick = () => cancel(asked).then(() => stops.length && reload());
    return [
      page.incomplete && el("p", {class: "notice warn"}, "A new leader is reading the queue: calls may be missing."),
      el("div", {class: "row"}, `${count(page.total, "unfinished call")}${scope(asked)}, oldest first.`,
        !!status?.failed && badge(`${status.failed} failed`, "bad"),
        (status?.canceled || status?.lost) && badge(status.canceled ? "canceled" : "incomplete", "warn"),
        page.canceling > 0 && badge(`canceling: ${page.canceling} left`, "warn"),
        cancelable && el("button", {type: "button", class: "danger", "data-key": query(asked), onclick}, "Cancel all")),
      !!page.calls?.length && fixedTable("Queued calls", columns(asked), call => call.id, page.calls),
      pager("after", after, page.next ?? ""),
    ];
  });
  root.append(titleBar(title), el("div", {class: "filters"}, field("function", "Function", "All"),
    field("group", "Group", "All"), field("zone", "Zone", "The gateway's")), list.element);
  return closer(stops);
}

/** @param {Filter} f */
const scope = f =>
  [f.function && ` of ${f.function}`, f.group && ` in group ${f.group}`, f.zone && ` in zone ${f.zone}`].join("");

/** @param {Filter} f */
async function cancel(f) {
  const effect = "This covers all pages, and cannot be undone. No further call starts, and no dead letters result.";
  if (!await confirmed(`Cancel all asynchronous calls${scope(f)}?`, effect, "Cancel the calls")) return;
  await change("Cannot cancel the calls", `/queue${query(f)}`, {method: "DELETE"});
}

/** @param {Filter} f @returns {import("./table.js").Column[]} */
const columns = f => [
  {name: "Call", value: c => c.id, show: c => el("a", {href: link("call", {id: c.id, zone: f.zone})}, c.id)},
  {name: "Function", value: c => c.function, title: "Choose a function to cancel its calls",
    show: c => el("a", {href: link("queue", {zone: f.zone, function: c.function})}, c.function)},
  {name: "Group", value: c => c.group ?? "",
    show: c => c.group && el("a", {href: link("queue", {zone: f.zone, group: c.group})}, c.group)},
  {name: "State", value: c => c.state, show: c => [badge(c.state), c.due_ms && ` until ${time(c.due_ms)}`]},
  {name: "Accepted", value: c => time(c.accepted_ms)},
  {name: "Age", value: c => ms(Math.max(0, Date.now() - c.accepted_ms)), num: true},
  {name: "Retries", value: c => c.retries, num: true},
];
