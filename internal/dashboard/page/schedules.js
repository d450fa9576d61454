// @ts-check
// The tenant's schedules, or one of them with its recent ticks and buttons to run, pause and resume it.
import {api, dateAndTime, el, link, time} from "./lib.js";
import {card, closer, facts, live, titleBar} from "./panel.js";
import {badge, change, confirmed, count} from "./parts.js";
import {table} from "./table.js";

export const title = "Schedules";

/**
 * @typedef {{id?: string, tick: string, result?: string, message?: string, skipped?: number, manual?: boolean}} Run
 * @typedef {{name: string, cron: string, time_zone?: string, function: string, zone: string, path?: string,
 *   method?: string, payload?: string, app?: string, overlap?: boolean, paused?: boolean, next: string[], last?: Run,
 *   running?: Run, recent?: Run[], missed: number, overlapped: number, failed_last_day?: number, problem?: string,
 *   notes?: string[],
 *   state_error?: string}} Schedule
 */

/** @param {HTMLElement} root @param {{name?: string}} parameters */
export function open(root, {name}) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  root.append(...name ? one(name, stops) : all(stops));
  return closer(stops);
}

/** @param {import("./panel.js").Stops} stops */
function all(stops) {
  const list = table("Schedules", columns, s => s.name, {href: s => link("schedules", {name: s.name})});
  list.element.hidden = true;
  const notes = live(stops, 5000, async () => {
    /** @type {Schedule[]} */
    const schedules = await api("/schedules");
    list.element.hidden = !schedules.length;
    list.update(schedules);
    if (!schedules.length) {
      return el("p", {}, "This tenant has no schedules. Add one to app.yaml, or run ",
        el("code", {}, 'rubato schedule add NAME "0 3 * * *" --function FUNCTION'));
    }
    return [...new Set(schedules.flatMap(warnings))].map(warning);
  });
  return [titleBar(title), notes.element, list.element];
}

/** @param {Schedule} s @returns {string[]} */
const warnings = s => [
  ...s.problem ? [`Schedule ${s.name} cannot run: ${s.problem}`] : [],
  ...(s.notes ?? []).map(note => `Schedule ${s.name}: ${note}.`),
  ...s.state_error ? [`Results in zone ${s.zone} are unknown: ${s.state_error}`] : [],
];

/** @param {string} text */
const warning = text => el("p", {class: "notice warn"}, text);

/** @param {Schedule} s */
const when = s => [el("code", {}, s.cron), ` ${s.time_zone || "UTC"}`];

/** @param {Schedule} s */
const target = s => [el("a", {href: link("function", {name: s.function.split(":")[0]})}, s.function),
  s.path ? [" ", el("code", {}, `${s.method || "POST"} ${s.path}`)] : null];

/** @param {Schedule} s @param {number} [n] what only its zone's leader knows */
const known = (s, n = 0) => s.state_error ? "?" : String(n);

/** @type {Object<string, string>} */
const tones = {ok: "good", running: "", unknown: "warn", missed: "warn", overlapped: "warn"};

/** @param {Run} run */
const result = ({result: name = "running"}) => badge(name, tones[name] ?? "bad");

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Schedule", value: s => s.name, show: s => el("a", {href: link("schedules", {name: s.name})}, s.name)},
  {name: "Expression", value: s => s.cron, show: when},
  {name: "Function", value: s => s.function, show: target, wrap: true},
  {name: "Zone", value: s => s.zone},
  {name: "Last run", value: s => s.last?.result ?? "", show: s => {
    const run = s.last ?? s.running;
    if (!run) return s.state_error ? "?" : "none yet";
    return [result(run), " ", el("a", {href: link("call", {id: run.id})}, time(run.tick))];
  }},
  {name: "Failed", value: s => s.failed_last_day ?? 0, num: true, title: "Failed runs in the last day",
    show: s => known(s, s.failed_last_day)},
  {name: "Skipped", value: s => s.missed + s.overlapped, num: true, title: "Missed and overlapped ticks",
    show: s => known(s, s.missed + s.overlapped)},
  {name: "Next tick", value: s => s.next[0] ? Date.parse(s.next[0]) : Number.MAX_VALUE,
    show: s => s.paused ? badge("paused", "warn") : s.next.slice(0, 1).map(time)},
];

/** @type {import("./table.js").Column[]} */
const tickColumns = [
  {name: "Tick", value: r => dateAndTime(r.tick)},
  {name: "Result", value: r => r.result, show: result},
  {name: "Call", value: r => r.id, show: r => r.id ? el("a", {href: link("call", {id: r.id})}, r.id) : "–"},
  {name: "Details", wrap: true, value: r =>
    [r.skipped && `${count(r.skipped, "tick")} skipped`, r.manual && "manual run", r.message].filter(Boolean).join(": ")},
];

/** @param {string} name @param {import("./panel.js").Stops} stops */
function one(name, stops) {
  const path = `/schedules/${encodeURIComponent(name)}`;
  const ticks = table("Recent ticks", tickColumns, r => `${r.id} ${r.tick}`, {fixed: true});
  const empty = el("p", {class: "quiet"}), history = card("Recent ticks", empty, ticks.element);
  history.hidden = true;
  const about = live(stops, 2000, async reload => {
    /** @type {Schedule} */
    const s = await api(path);
    const recent = s.recent ?? [];
    ticks.update(recent);
    [history.hidden, empty.hidden, ticks.element.hidden] = [false, recent.length > 0, !recent.length];
    empty.textContent = whyNoTicks(s);
    /** @param {keyof typeof actions} verb */
    const button = verb => el("button", {type: "button", "data-key": verb, onclick: async () => {
      const [label, effect] = actions[verb];
      if (!await confirmed(`${label}: schedule ${name}?`, effect, label)) return;
      await change(`Schedule ${name}`, `${path}/${verb}`, {method: "POST"});
      if (stops.length) reload();
    }}, actions[verb][0]);
    return [
      titleBar([`Schedule ${name} `, s.paused && badge("paused", "warn")],
        el("div", {class: "row"}, button("run"), button(s.paused ? "resume" : "pause"))),
      warnings(s).map(warning), card("Settings", settings(s)),
    ];
  });
  return [el("p", {}, el("a", {href: link("schedules")}, "All schedules")), about.element, history];
}

/** The label and the effect of each button, by the last part of its route. */
const actions = {
  run: ["Run now", "Its call is queued once. The times of its ticks do not change."],
  pause: ["Pause", "No tick fires until it is resumed. Calls that are already queued still run."],
  resume: ["Resume", "It continues with its next tick. The ticks during the pause do not run."],
};

/** @param {Schedule} s */
const settings = s => facts([
  ["Expression", when(s)], ["Function", target(s)], ["Zone", s.zone], ["Application", s.app],
  ["Overlapping runs", s.overlap ? "allowed" : "skipped"], ["Next ticks", s.next.map(time).join(", ")],
  ["Failed in the last day", known(s, s.failed_last_day)], ["Payload", s.payload && el("code", {}, s.payload)],
]);

/** @param {Schedule} s */
function whyNoTicks(s) {
  if (s.state_error) return `Unknown, because zone ${s.zone} does not respond.`;
  if (s.paused) return "None: the schedule is paused.";
  return `None yet.${s.next.length ? ` The first tick is at ${time(s.next[0])}.` : ""}`;
}
