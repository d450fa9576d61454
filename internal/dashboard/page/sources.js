// @ts-check
// The tenant's sources, or one of them with its state in each zone and buttons to pause, resume and skip.
import {api, bytes, el, link, query, time} from "./lib.js";
import {card, closer, facts, live, titleBar} from "./panel.js";
import {badge, change, confirmed, count, few} from "./parts.js";
import {fixedTable, table} from "./table.js";

export const title = "Sources";

/** How many rows and problems are shown, and how many characters of an error in the list. */
const mostRows = 200, mostProblems = 5, mostCharacters = 160;

/**
 * @typedef {{zone: string, state: string, problem?: string, lag: number, rate_per_second: number, delivered: number,
 *   failed_calls: number, dead_letters: number, failing_keys: number, last_error?: string, last_error_ms?: number,
 *   spool_bytes?: number, spool_full?: boolean}} Status
 * @typedef {{name: string, broker: string, topics: string[], function: string, zone: string, order?: string,
 *   start?: string, batch_size?: number, retry_for?: string, secret?: string, app?: string, paused?: boolean,
 *   zones: Status[] | null}} Source
 */

/** @param {HTMLElement} root @param {{name?: string}} parameters */
export function open(root, {name}) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  root.append(...name ? one(name, stops) : all(stops));
  return closer(stops);
}

/** @param {object} [headers] @returns {Promise<Source[]>} */
export const allSources = headers => api("/sources", {headers}).then(list => list ?? []);

/** @param {Source} s @returns {string[]} */
export function problems(s) {
  if (!s.zones?.length) return [`No zone consumes source ${s.name}. An operator can find out why with rubato doctor.`];
  return s.zones.filter(z => z.problem || z.state === "unknown")
    .map(z => `Source ${s.name} in zone ${z.zone}: ${z.problem || "the zone does not respond"}`);
}

/** @param {string[]} texts */
const warnings = texts => [
  texts.slice(0, mostProblems).map(text => el("p", {class: "notice warn"}, text)),
  texts.length > mostProblems && el("p", {class: "quiet"}, `${count(texts.length - mostProblems, "more problem")}.`),
];

/** @type {Object<string, string>} */
const tones = {running: "good", starting: "", paused: "warn", suspended: "warn", unknown: "warn"};

/** @param {Status} z */
const state = z => [badge(z.state, tones[z.state] ?? "bad"), z.spool_full && [" ", badge("spool full", "bad")]];

/** @param {Status} z */
const reported = z => z.state !== "unknown" && z.state !== notConsumed;

const notConsumed = "not consumed";

/**
 * A column of what only the zone's leader knows.
 * @param {string} name @param {string} explanation @param {(z: Status) => number} get is negative if it is unknown
 * @param {(n: number) => string} [format]
 * @returns {import("./table.js").Column}
 */
const number = (name, explanation, get, format = String) => ({
  name, title: explanation, num: true, value: z => reported(z) ? get(z) : -1,
  show: z => reported(z) && get(z) >= 0 ? format(get(z)) : "?",
});

/** @param {number} length the most characters of the error @returns {import("./table.js").Column} */
const lastError = length => ({name: "Last error", wrap: true, value: z => z.last_error_ms ?? 0, show: z => {
  if (!z.last_error) return "–";
  return [z.last_error_ms > 0 && el("span", {class: "quiet"}, `${time(z.last_error_ms)} `),
    z.last_error.length > length ? `${z.last_error.slice(0, length)} …` : z.last_error];
}});

/** @type {import("./table.js").Column[]} */
const statusColumns = [
  {name: "Zone", value: z => z.zone},
  {name: "State", value: z => z.state, show: state},
  number("Lag", "Messages that wait or are in progress", z => z.lag),
  number("Messages/s", "Delivered in the last 10 seconds", z => z.rate_per_second, few),
];

/** @param {Source} s */
const sourceLink = s => el("a", {href: link("sources", {name: s.name})}, s.name);

/** @param {Source} s */
const target = s => el("a", {href: link("function", {name: s.function.split(":")[0]})}, s.function);

/** @param {Source} s */
const zoneOf = s => s.zone === "*" ? "all with its broker" : s.zone;

/** @param {Source} s */
const topics = s => s.topics.map((topic, i) => [i > 0 && ", ", el("code", {}, topic)]);

/** Returns a row for each zone of a source, and one if there is none. @param {Source} source */
const rowsOf = source =>
  (source.zones?.length ? source.zones : [{zone: zoneOf(source), state: notConsumed}]).map(z => ({...z, source}));

/** @param {import("./panel.js").Stops} stops */
function all(stops) {
  const list = table("Sources", [
    {name: "Source", value: r => r.source.name, show: r => sourceLink(r.source)},
    {name: "Broker", value: r => r.source.broker},
    {name: "Function", value: r => r.source.function, show: r => target(r.source)},
    ...statusColumns, lastError(mostCharacters),
  ], r => `${r.source.name} ${r.zone}`, {href: r => link("sources", {name: r.source.name}), most: mostRows});
  list.element.hidden = true;
  const notes = live(stops, 5000, async () => {
    const sources = await allSources(), rows = sources.flatMap(rowsOf);
    list.element.hidden = !rows.length;
    list.update(rows);
    if (!sources.length) {
      return el("p", {}, "This tenant has no sources. Add one to app.yaml, or run ",
        el("code", {}, "rubato source add NAME --broker BROKER --topic TOPIC --function FUNCTION"));
    }
    return [warnings(sources.flatMap(problems)),
      rows.length > mostRows && el("p", {class: "quiet"}, `The first ${mostRows} of ${rows.length} rows.`)];
  });
  return [titleBar(title), notes.element, list.element];
}

/** The label and the effect of each button, by the last part of its route. */
const actions = {
  pause: ["Pause", "Its messages wait until it is resumed, and running calls complete. " +
    "An MQTT broker may drop messages once the spool is full."],
  resume: ["Resume", "It continues with the messages that have waited."],
  skip: ["Skip", "The messages that have failed and wait for a retry become dead letters. Later ones are delivered."],
};

/** @param {string} name @param {import("./panel.js").Stops} stops */
function one(name, stops) {
  const path = `/sources/${encodeURIComponent(name)}`;
  const about = live(stops, 2000, async reload => {
    /** @type {Source} */
    const s = await api(path);
    /** @param {keyof typeof actions} verb @param {string} [zone] */
    const button = (verb, zone) => el("button", {type: "button", "data-key": verb, onclick: async () => {
      const [label, effect] = actions[verb];
      if (!await confirmed(`${label}: source ${name}${zone ? ` in zone ${zone}` : ""}?`, effect, label)) return;
      await change(`Source ${name}`, `${path}/${verb}${query({zone})}`, {method: "POST"});
      if (stops.length) reload();
    }}, actions[verb][0]);
    return [
      titleBar([`Source ${name} `, s.paused && badge("paused", "warn")],
        el("div", {class: "row"}, button(s.paused ? "resume" : "pause"))),
      el("div", {}, warnings(problems(s))), card("Settings", settings(s)),
      s.zones?.length ? card("Zones", zoneTable(s.zones, zone => button("skip", zone))) : null,
    ];
  });
  return [el("p", {}, el("a", {href: link("sources")}, "All sources")), about.element];
}

/** @param {Source} s */
const settings = s => facts([
  ["Broker", s.broker], ["Topics", topics(s)], ["Function", target(s)], ["Zone", zoneOf(s)],
  ["Order", s.order || "key"], ["Start", s.start || "latest"], ["Batch size", String(s.batch_size || 100)],
  ["Retry for", s.retry_for || "8s"],
  ["Secret", s.secret], ["Application", s.app],
]);

/** @param {Status[]} zones @param {(zone: string) => HTMLElement} skip makes a button */
function zoneTable(zones, skip) {
  const since = "since the zone's leader took over";
  return fixedTable("Zones", [
    ...statusColumns,
    number("Delivered", `Messages ${since}`, z => z.delivered),
    number("Failed calls", `Calls that failed for some or all of their messages, ${since}`, z => z.failed_calls),
    number("Dead letters", `Messages ${since}`, z => z.dead_letters),
    {name: "Failing keys", title: "Keys that wait for the retry of a message", num: true, value: z => z.failing_keys,
      show: z => [z.failing_keys > 0 && [skip(z.zone), " "], reported(z) ? z.failing_keys : "?"]},
    ...zones.some(z => z.spool_bytes) ? [number("Spool", "Stored MQTT messages", z => z.spool_bytes ?? 0, bytes)] : [],
    lastError(Infinity),
  ], z => z.zone, zones);
}

/** Lists the sources that call a function. @param {string} name of the function @param {object} headers */
export async function sourcesOf(name, headers) {
  const own = (await allSources(headers)).filter(s => s.function.split(":")[0] === name);
  if (!own.length) return el("p", {class: "quiet"}, "None. ", el("code", {}, "rubato source add"), " adds one.");
  return el("ul", {class: "plain spaced"}, own.map(s => el("li", {"data-key": s.name},
    el("b", {}, sourceLink(s)), " ", s.paused && [badge("paused", "warn"), " "], topics(s), ` at ${s.broker}`,
    warnings(problems(s)))));
}
