// @ts-check
// A list of calls. Each row opens its call.
import {gaps, rangeStart, readActivity} from "./activity.js";
import {api, el, link, ms, notice, time} from "./lib.js";
import {live} from "./panel.js";
import {badge, confirmed, count, short, swatch} from "./parts.js";
import {table} from "./table.js";

/**
 * @typedef {{id: string, tenant: string, function: string, model?: string, unix_ms: number, duration_ms: number,
 *   status: string, code?: string, http_status?: number, message?: string, error?: string, route?: string,
 *   zone: string, node?: string, cold?: boolean, late?: boolean, async?: boolean, retried?: boolean,
 *   dead_letter?: string, attempt?: number, first_id?: string, next_id?: string}} Call
 * @typedef {{status?: string, function?: string, node?: string, zone?: string, min_ms?: string, async?: string,
 *   minutes?: number, limit?: number, after?: string}} Filter
 */

/** The status that lists the stored dead letters, of any age. */
export const deadLetters = "dead-letter";

/** @type {Object<string, string>} */
const tones = {succeeded: "good", failed: "bad", rejected: "warn", running: "info"};

const hovers = matchMedia("(hover: hover)");

/**
 * @param {import("./panel.js").Stops} stops
 * @param {() => Filter} filter
 * @param {string[]} [omit] columns that the view already shows
 */
export function callList(stops, filter, omit = []) {
  let asked = "";
  const rows = table("Calls", columns(() => reload()).filter(column => !omit.includes(column.name)),
    (/** @type {Call} */ call) => `${call.id} ${call.dead_letter}`, {href: callLink, fixed: true});
  rows.element.classList.add("calls");
  rows.element.hidden = true;
  const notes = live(stops, 3000, async () => {
    const f = filter(), key = JSON.stringify(f);
    const inUse = rows.element.querySelector(hovers.matches ? "tr:hover, :focus-visible" : ":focus-visible");
    if (inUse && key === asked) return undefined; // a row must not move away before the click
    const {calls, about} = await (f.status === deadLetters ? readLetters(f) : readCalls(f));
    if (key !== JSON.stringify(filter())) return undefined;
    asked = key;
    rows.element.hidden = !calls.length;
    rows.update(calls);
    return about;
  });
  const reload = () => {
    asked = "";
    notes.reload();
  };
  return {element: el("div", {}, notes.element, rows.element), reload};
}

/** @param {Filter} f @returns {Promise<{calls: Call[], about: any}>} */
async function readCalls(f) {
  const list = await readActivity("/calls", f), n = list.calls.length;
  const onlyFailures = f.status?.split(",").every(status => status === "failed" || status === "rejected");
  const reach = onlyFailures || list.since_ms < list.failures_since_ms + 5000 ?
    `since ${time(onlyFailures ? list.failures_since_ms : list.since_ms)}` :
    `since ${time(list.since_ms)}; failed and rejected calls reach back to ${time(list.failures_since_ms)}`;
  const found = list.more ? `The newest ${n} of ${n + list.more} calls` : n ? count(n, "call") : `No ${describe(f)}`;
  const onlyOpen = f.status === "running" || f.status === "waiting";
  const cut = !n && !onlyFailures && !onlyOpen && list.since_ms > rangeStart(Date.now(), f.minutes ?? 60) + 60_000;
  return {calls: list.calls, about: [gaps(list), el("p", {class: "quiet"}, `${found} ${onlyOpen ? "now" : reach}.`,
    cut && " A zone's leader lists only its last 4096 calls, and none from before it took over.")]};
}

/** Puts a filter into words: "failed calls of upper on node n1". @param {Filter} f */
const describe = f => [
  f.status?.replaceAll(",", " or "), f.async && "asynchronous", "calls", f.function && `of ${short(f.function)}`,
  f.node && `on node ${f.node}`, f.zone && `in zone ${f.zone}`, f.min_ms && `slower than ${f.min_ms} ms`,
].filter(Boolean).join(" ");

/** @param {Filter} f @returns {Promise<{calls: Call[], about: any}>} */
async function readLetters(f) {
  const [name, tenant = ""] = (f.function ?? "").split("/").reverse();
  const parameters = new URLSearchParams({function: name, after: f.after ?? "", limit: "50", total: "true"});
  const page = await api(`/dead-letters?${parameters}`, {headers: tenantHeader(tenant)});
  /** @type {Call[]} */
  const calls = (page.dead_letters ?? []).map((/** @type {any} */ letter) => fromLetter(letter, tenant));
  calls.sort((a, b) => a.unix_ms - b.unix_ms); // they come in the order of their IDs
  const total = page.total ? count(page.total, "dead letter") : "Dead letters"; // a gateway of 0.11.0 does not count
  const found = page.next || f.after ? `${total}: ${calls.length} on this page` : count(calls.length, "dead letter");
  return {calls, about: el("p", {class: "quiet"},
    calls.length ? `${found}, oldest first. ` :
      `No ${f.after ? "further " : ""}dead letters${f.function ? ` of ${short(f.function)}` : ""}. `,
    "Asynchronous calls that have failed for good are kept until they expire or are resent. ",
    page.next && el("a", {href: link("calls", {...f, after: page.next})}, "Next page"))};
}

/** @param {any} letter as in /v1/dead-letters @param {string} tenant "" for the caller's @returns {Call} */
export const fromLetter = (letter, tenant) => ({
  id: letter.id, tenant, function: [tenant, letter.function].filter(Boolean).join("/"), unix_ms: letter.failed_ms,
  duration_ms: Number.NaN, status: "failed", code: letter.code, error: letter.reason, zone: letter.zone, async: true,
  dead_letter: letter.id,
});

/** A gateway with tokens ignores this header. @param {string} tenant @returns {Object<string, string>} */
export const tenantHeader = tenant => tenant ? {"X-Tenant": tenant} : {};

/** @param {Call} call */
const callLink = call => link("call", {id: call.id, tenant: call.dead_letter && call.tenant});

/** Why a call has failed, in the function's words if there are any. @param {Call} call */
export const reason = call => call.error || call.message ||
  (call.status === "failed" && call.http_status ? `The function responded with HTTP ${call.http_status}.` : call.code);

/** @param {Call} call */
export const statusBadges = call => [
  badge(call.status, tones[call.status]), call.late && badge("missed deadline", "warn"), call.async && badge("async"),
  call.status === "succeeded" && (call.http_status ?? 0) >= 400 && badge(`HTTP ${call.http_status}`, "warn"),
  call.attempt && badge(`attempt ${call.attempt}`), call.retried && badge("retried"),
  call.dead_letter && badge("dead letter", "bad"),
].filter(Boolean).flatMap(each => [each, " "]);

/** @param {Call} call @param {() => void} done */
export const resendButton = (call, done) => call.dead_letter && el("button", {type: "button", onclick: async () => {
  if (!await confirmed(`Resend this call of ${short(call.function)}?`,
    "It is queued again with its payload, and its dead letter is deleted.", "Resend")) return;
  await api(`/dead-letters/${encodeURIComponent(call.dead_letter ?? "")}/resend`,
    {method: "POST", headers: tenantHeader(call.tenant)}).then(
    ({id}) => notice(`The call was queued again as ${id}.`, "resend", "info"),
    error => notice(`Cannot resend the call: ${error.message}`, "resend"));
  done();
}}, "Resend");

/** @param {() => void} reload @returns {import("./table.js").Column[]} */
const columns = reload => [
  {name: "Time", value: call => call.unix_ms, show: call => el("a", {href: callLink(call)}, time(call.unix_ms))},
  {name: "Function", value: call => call.function, show: call => call.function ?
    [swatch(call.model ?? call.function), call.model ?? short(call.function)] :
    el("span", {class: "quiet"}, "unknown")},
  {name: "Status", value: call => call.status, show: statusBadges},
  {name: "Duration", value: call => call.duration_ms, num: true,
    show: call => [call.cold && [badge("cold"), " "], ms(call.duration_ms)]},
  {name: "Node", value: call => call.node ?? ""},
  {name: "Details", value: call => reason(call) ?? "", wrap: true, show: call => el("div", {class: "details"},
    el("span", {}, call.route && [el("code", {}, call.route), " "], reason(call)), resendButton(call, reload))},
];
