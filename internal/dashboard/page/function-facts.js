// @ts-check
// The settings, schedules and cold starts of one function.
import {kind} from "./function-list.js";
import {api, dateAndTime, el, link, ms, time} from "./lib.js";
import {facts} from "./panel.js";
import {badge, count, memory} from "./parts.js";

/** @typedef {{json: string, label: string, on: string}} Label a row of the table of settings */

/** @param {any} value @param {string} on the text for true @returns {string} */
function shownValue(value, on) {
  if (!value) return "";
  if (typeof value !== "object") return on || String(value);
  return (Array.isArray(value) ? value : Object.keys(value)).join(", ");
}

/** @param {any} f as findFunctions() returns it @param {Label[]} labels */
export function settings(f, labels) {
  if (f.model) {
    return el("p", {class: "quiet"}, `Model of attached servers · function ${f.name} · a cold start is a load · `,
      el("a", {href: link("llm")}, "Where it is loaded"));
  }
  const {max_running: limit, async: policy = {}} = f.controls ?? {};
  return [
    f.description && el("p", {}, f.description),
    facts([
      ["Kind", kind(f)],
      ["URL", f.url && [webLink(f.url), " ", badge(f.http?.public && !f.controls?.private ? "public" : "private")]],
      ["Version", String(f.version)],
      ["Deployed", f.modified_ms && dateAndTime(f.modified_ms)],
      ["Memory", memory(f.memory_mb)],
      ["Timeout", ms(f.timeout_ms)],
      ["Deadline", f.objective_deadline_ms > 0 && ms(f.objective_deadline_ms)],
      ["Concurrency limit", limit === 0 ? badge("0: no calls run", "warn") : limit && String(limit)],
      ["Runs anywhere", f.controls?.anywhere && "yes"],
      ["Async retries", policy.retries && String(policy.retries)],
      ["On success", policy.on_success],
      ["On failure", policy.on_failure],
      ["Then", policy.then],
      ...labels.map(s => /** @type {[string, string]} */ ([s.label, shownValue(f[s.json], s.on)])),
      ["Application", f.app && el("a", {href: link("function", {app: f.appID})}, f.app)],
    ]),
  ];
}

/** @param {string} url */
const webLink = url => /^https?:\/\//.test(url) ? el("a", {href: url, target: "_blank", rel: "noreferrer"}, url) : url;

/** @param {string} name of the function @param {object} headers */
export async function schedules(name, headers) {
  const all = await api("/schedules", {headers});
  const own = all.filter((/** @type {any} */ s) => s.function.split(":")[0] === name);
  if (!own.length) return el("p", {class: "quiet"}, "None. ", el("code", {}, "rubato schedule add"), " adds one.");
  return el("ul", {class: "plain spaced"}, own.map((/** @type {any} */ s) => el("li", {"data-key": s.name},
    el("b", {}, s.name), " ", s.paused && [badge("paused", "warn"), " "], el("code", {}, s.cron), ` ${s.time_zone || "UTC"}`,
    el("div", {class: "quiet"}, s.next?.length > 0 && `Next: ${time(s.next[0])}. `,
      s.last && ["Last: ", el("a", {href: link("call", {id: s.last.id})}, time(s.last.tick)), " ",
        s.last.result && badge(s.last.result, s.last.result === "ok" ? "good" : "bad"), " "],
      s.missed + s.overlapped > 0 && `${count(s.missed + s.overlapped, "tick")} skipped.`),
    (s.problem || s.state_error) && el("p", {class: "notice warn"}, s.problem || s.state_error))));
}

/** @param {string} path of the function @param {object} headers */
export async function starts(path, headers) {
  const {starts: s} = await api(`${path}/use`, {headers});
  if (!s) return el("p", {class: "quiet"}, "None counted: the zones' current leaders have not run this function.");
  const shown = (/** @type {number} */ n) => n > 0 && String(n);
  return [
    facts([
      ["First of a version", shown(s.first)],
      ["All sandboxes busy", shown(s.busy)],
      ["Idle only on other nodes", shown(s.elsewhere)],
      ["Evicted for memory", shown(s.evicted)],
      ["Expired, crashed or lost", shown(s.closed)],
      ["Avoided by prewarming", shown(s.avoided)],
    ]),
    el("p", {class: "quiet"}, `Chance of a call in the next minute: ${Math.round(100 * s.next_chance)} %.`),
    s.paused && el("p", {class: "notice info"}, "Prewarming is paused: its last sandboxes were not used."),
  ];
}
