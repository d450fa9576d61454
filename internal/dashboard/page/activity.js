// @ts-check
// Rates, errors and latencies over a range of minutes, as /v1/activity has them.
import {chart} from "./chart.js";
import {deploymentLegend} from "./deployments.js";
import {api, currentView, el, link, ms, query, time} from "./lib.js";
import {badge, few, mostZones, percent, stat} from "./parts.js";

/**
 * @typedef {{calls: number, per_second: number, failed: number, rejected: number, cold: number, late: number,
 *   p50_ms: number, p99_ms: number, http_2xx?: number, http_3xx?: number, http_4xx?: number,
 *   http_5xx?: number}} Stats
 * @typedef {{missing: string[]}} Coverage
 * @typedef {Coverage & {since_ms: number, now_ms: number, total: Stats, minutes: (Stats & {unix_ms: number})[],
 *   functions: (Stats & {function: string})[], versions?: VersionStats[],
 *   zones: (Stats & {zone: string, since_ms: number})[]}} Activity
 * @typedef {{version: number, calls: number, errors: number}} VersionStats
 * @typedef {{minutes: number, function?: string}} Scope
 */

const ranges = [5, 15, 60], usualRange = 15, minuteMs = 60_000;

/** A rate over less time than this is too noisy to chart, in ms. */
const leastPeriod = 10_000;

/** @type {Stats} */
export const noCalls = {calls: 0, per_second: 0, failed: 0, rejected: 0, cold: 0, late: 0, p50_ms: 0, p99_ms: 0};

/** The range in a view's URL. @param {{minutes?: string}} parameters */
export const minutesOf = ({minutes}) => ranges.find(n => String(n) === minutes) ?? usualRange;

/**
 * Links to the open view with each range.
 * @param {string} view @param {number} minutes the current range
 */
export function rangePicker(view, minutes) {
  /** The URL has the filters that were set since the view was opened. @param {Event} event @param {number} n */
  const choose = (event, n) => {
    /** @type {HTMLAnchorElement} */ (event.currentTarget).href = link(view, {...currentView()[1], minutes: n});
  };
  return el("div", {class: "ranges", role: "group", "aria-label": "Time range"}, ranges.map(n => el("a", {
    href: link(view, {...currentView()[1], minutes: n}), "aria-current": n === minutes && "true",
    onclick: (/** @type {Event} */ event) => choose(event, n),
  }, n < 60 ? `${n} min` : "1 h")));
}

/**
 * Reads one of the routes under /v1/activity.
 * @param {string} path @param {Object<string, any>} parameters
 * @returns {Promise<any>}
 */
export const readActivity = (path, parameters) => api(`/activity${path}${query(parameters)}`);

/** Lists the first zones, and counts the others. @param {string[]} zones */
const nameSome = zones =>
  zones.slice(0, mostZones).join(", ") + (zones.length > mostZones ? ` and ${zones.length - mostZones} more` : "");

/** Says which zones are not included. @param {Coverage} coverage */
export function gaps({missing}) {
  const zones = missing.filter(name => name !== "coordinator");
  return [
    zones.length < missing.length && "The coordinator does not respond, so this covers only the gateway's zone.",
    zones.length > 0 && `Not included, because the leader does not respond: ${nameSome(zones)}.`,
  ].filter(Boolean).map(text => el("p", {class: "notice warn"}, text));
}

/** Says which period the figures cover. @param {Activity} a */
export function period(a) {
  const later = a.zones.filter(zone => zone.since_ms > a.since_ms + minuteMs);
  return el("p", {class: "quiet"}, `Calls completed from ${time(a.since_ms)} to ${time(a.now_ms)}.`,
    later.length > mostZones ? ` The data of ${later.length} zones starts later.` :
      later.map(zone => ` The data of zone ${zone.zone} starts at ${time(zone.since_ms)}.`));
}

/** @param {Stats} s */
export const errors = s => s.failed + s.rejected;

/** @param {Scope} scope @param {string} [status] */
export const failuresLink = (scope, status = "failed,rejected") => link("calls", {status, ...scope});

/** The number of errors with their share, as a link to the calls. @param {Stats} s @param {Scope} scope */
export const errorsCell = (s, scope) => errors(s) ?
  el("a", {href: failuresLink(scope), class: "bad"}, `${errors(s)} (${percent(errors(s) / s.calls)})`) :
  el("span", {class: "quiet"}, s.calls ? "0" : "–");

/** @param {number} x a percentile, which is 0 without calls */
export const latency = x => ms(x || null);

/** The start of a range in Unix ms. @param {number} now @param {number} minutes */
export const rangeStart = (now, minutes) => (Math.floor(now / minuteMs) - minutes + 1) * minuteMs;

/** Whether the last minute is too short for a rate. @param {Activity} a */
const justBegun = a => a.minutes.length > 1 && a.now_ms - rangeStart(a.now_ms, 1) < leastPeriod;

/** The last point of the chart of calls. @param {Activity} a */
const currentRate = a => a.minutes.at(justBegun(a) ? -2 : -1)?.per_second ?? 0;

/** Counts the functions' HTTP responses: a 404 is no failed call, but visitors see an error. @param {Stats} s */
function statusClasses(s) {
  const counts = [s.http_2xx, s.http_3xx, s.http_4xx, s.http_5xx], tones = ["good", "", "warn", "bad"];
  const others = errors(s) - (s.http_5xx ?? 0); // the classes lack the responses that the gateway makes itself
  return counts.some(Boolean) && el("p", {}, "HTTP responses ",
    counts.map((n, i) => n ? [badge(`${i + 2}xx: ${n}`, tones[i]), " "] : null),
    others > 0 && badge(`other errors (such as 502 or 504): ${others}`, "bad"));
}

/**
 * The totals of a range, and a chart of each.
 * @param {Activity} a @param {Scope} scope @param {import("./deployments.js").DeploymentLog} deployments
 */
export function totalsAndCharts(a, scope, deployments) {
  const t = a.total, from = rangeStart(a.now_ms, scope.minutes), deployed = deployments.since(from);
  /** @param {"failed" | "rejected"} status */
  const failures = status => el("a", {href: failuresLink(scope, status), class: "stat-link"},
    stat(String(t[status]), status, t[status] ? "bad" : ""),
    t[status] > 0 && el("small", {class: "quiet"}, `${percent(t[status] / t.calls)} of calls`));
  return [
    gaps(a),
    el("div", {class: "stats"},
      stat(few(currentRate(a)), "calls/s"), failures("failed"), failures("rejected"),
      stat(latency(t.p50_ms), "p50 latency"), stat(latency(t.p99_ms), "p99 latency"),
      stat(percent(t.cold / t.calls), "cold starts"),
      t.late > 0 && stat(percent(t.late / t.calls), "missed deadlines", "warn")),
    statusClasses(t),
    t.calls ? charts(a, scope.minutes, deployed) : el("p", {}, a.since_ms > from ?
      `No call has completed since the schedulers started at ${time(a.since_ms)}.` :
      `No call has completed in the last ${scope.minutes} minutes.`),
    t.calls > 0 && [deploymentLegend(deployed, scope.minutes), period(a)],
  ];
}

/** @param {Activity} a @param {number} minutes @param {import("./deployments.js").Deployment[]} deployed */
function charts(a, minutes, deployed) {
  const last = rangeStart(a.now_ms, 1), known = new Map(a.minutes.map(m => [m.unix_ms, m]));
  const starts = Array.from({length: minutes}, (_, i) => last - (minutes - 1 - i) * minuteMs);
  const times = starts.map(at => new Date(at));
  /** @param {(s: Stats, at: number) => number | null} f */
  const values = f => starts.map(at => {
    const m = known.get(at);
    return m ? f(m, at) : null;
  });
  return el("div", {class: "cards charts"},
    chart("Calls per second", times,
      [{name: "calls", kind: "main", values: values((s, at) => at === last && justBegun(a) ? null : s.per_second)}],
      few, deployed),
    chart("Errors per minute", times, [
      {name: "failed", kind: "bars failed", values: values(s => s.failed)},
      {name: "rejected", kind: "bars rejected", values: values(s => s.rejected)},
    ], String, deployed, 4),
    chart("Latency", times, [
      {name: "p50", kind: "main", values: values(s => s.p50_ms || null)},
      {name: "p99", kind: "second", values: values(s => s.p99_ms || null)},
    ], ms, deployed));
}
