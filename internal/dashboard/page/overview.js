// @ts-check
// The first page: rates, errors and latencies, the findings of doctor, and each zone's capacity and queue.
import {errors, errorsCell, failuresLink, minutesOf, rangePicker, readActivity, totalsAndCharts} from "./activity.js";
import {deploymentLog} from "./deployments.js";
import {deadLetters} from "./call-list.js";
import {findFunctions} from "./function-list.js";
import {api, el, every, link} from "./lib.js";
import {card, closer, live, titleBar} from "./panel.js";
import {allZones, badge, count, functionLink, percent} from "./parts.js";
import {patch} from "./patch.js";
import {allSources, problems} from "./sources.js";
import {zoneCards} from "./zone-card.js";
import {zoneTable} from "./zone-table.js";

export const title = "Overview";

/** How many functions with errors are named, and how many places of one finding. */
const mostFunctions = 5, mostPlaces = 8;
/** How many of the latest deployments are read at once. */
const mostDeployments = 100;
/** How many dead letters are counted. Each costs a read from the store. */
const mostLetters = 100;
/** From these shares of errors on, Health lists a function as a warning, and as a problem. */
const warningShare = 0.05, problemShare = 0.5;
/** Fewer errors are no evidence, whatever their share. */
const leastErrors = 5;

/**
 * @typedef {{findings: {severity: string, where: string[], problem: string, fix: string}[] | null,
 *   examined: {kind: string, count: number}[] | null}} Diagnosis
 */

/** @param {HTMLElement} root @param {{minutes?: string}} parameters */
export function open(root, parameters) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  const minutes = minutesOf(parameters);
  /** @type {{diagnosis?: Diagnosis, activity?: import("./activity.js").Activity}} */
  const known = {};
  const found = el("div");
  const drawHealth = () => known.diagnosis && patch(found, findings(known.diagnosis, known.activity, minutes));
  const health = card("Health", found, live(stops, 30_000, async () => {
    const {denied: tenant} = await allZones();
    health.hidden = !!tenant;
    if (!tenant) known.diagnosis = await api("/diagnosis");
    drawHealth();
    return null;
  }).element);
  const deployments = deploymentLog(false, () => stops.length && totals.reload());
  const totals = live(stops, 5000, async () => {
    const a = await readActivity("", {minutes});
    known.activity = a;
    drawHealth();
    return [totalsAndCharts(a, {minutes}, deployments), a.total.calls ? failing(a, minutes) : await firstSteps()];
  });
  const latest = () => findFunctions(mostDeployments, {sort: "modified"});
  stops.push(every(30_000, () => latest().then(deployments.add, () => {}))); // charts are useful without marks
  const zones = zoneTable();
  root.append(
    titleBar(title, rangePicker("overview", minutes)),
    el("section", {class: "card"}, totals.element),
    el("section", {class: "card"}, live(stops, 30_000, backgroundFailures).element),
    health,
    live(stops, 3000, () => zoneCards(zones.update)).element,
    zones.element);
  return closer(stops);
}

/** @param {import("./activity.js").Activity} a @param {number} minutes */
function failing(a, minutes) {
  const worst = a.functions.filter(f => f.function && errors(f)).sort((x, y) => errors(y) - errors(x));
  return worst.length > 0 && el("div", {class: "row failing"}, el("b", {}, "Errors by function"),
    worst.slice(0, mostFunctions).map(f =>
      el("span", {}, functionLink(f.function), " ", errorsCell(f, {minutes, function: f.function}))),
    worst.length > mostFunctions &&
      el("a", {href: link("function", {minutes, sort: "-Errors"})}, `${worst.length - mostFunctions} more`));
}

/** Counts what has failed without a caller to see it. Each count is shown even if others are unavailable. */
async function backgroundFailures() {
  /** @param {string} href @param {number} n @param {string} text @returns {any} */
  const counted = (href, n, text) => el("a", {href}, n ? badge(text, "bad") : text);
  /** @param {string} what @returns {(error: Error) => HTMLElement} */
  const unknown = what => error => el("span", {class: "quiet"}, `Cannot count ${what}: ${error.message}`);
  const letters = api(`/dead-letters?limit=${mostLetters}`).then(page => {
    const n = page.dead_letters?.length ?? 0;
    return counted(link("calls", {status: deadLetters}), n, (page.next ? "over " : "") + count(n, "dead letter"));
  }, unknown("dead letters"));
  const ticks = api("/schedules").then((/** @type {import("./schedules.js").Schedule[]} */ all) => {
    const n = all.reduce((sum, s) => sum + (s.failed_last_day ?? 0), 0);
    const silent = [...new Set(all.filter(s => s.state_error).map(s => s.zone))];
    return [counted(link("schedules", {sort: n ? "-Failed" : ""}), n, `${count(n, "failed tick")} in the last day`),
      silent.length > 0 && el("span", {class: "quiet"}, `Without zone ${silent.join(", ")}: no response.`)];
  }, unknown("failed ticks"));
  const sources = allSources().then(all => {
    if (!all.length) return null;
    const n = all.filter(s => problems(s).length).length;
    return counted(link("sources"), n, `${count(n, "source")} with a problem`);
  }, unknown("sources with a problem"));
  return el("div", {class: "row failing"}, el("b", {}, "Background work"), await letters, await ticks, await sources);
}

/** Says how to make a first call, if nothing is deployed. */
async function firstSteps() {
  const functions = await findFunctions(1).catch(error => [error]);
  if (functions.length) return null;
  const [server] = await api("");
  const to = server === "http://127.0.0.1:7070" ? "" : ` --server ${server}`;
  return [el("p", {}, "Deploy and invoke an example:"),
    el("pre", {class: "answer"}, `rubato deploy --example upper${to}\nrubato invoke upper hello${to}`)];
}

/** @type {Object<string, string>} */
const tones = {problem: "bad", warning: "warn"};

/**
 * Lists the functions that fail, and the findings of doctor, which checks only the cluster.
 * @param {Diagnosis} diagnosis @param {import("./activity.js").Activity | undefined} a @param {number} minutes
 */
function findings(diagnosis, a, minutes) {
  const all = diagnosis.findings ?? [];
  const checked = (diagnosis.examined ?? []).map(part => count(part.count, part.kind)).join(", ");
  const unhealthy = (a?.functions ?? [])
    .filter(f => f.function && errors(f) >= leastErrors && errorShare(f) >= warningShare)
    .sort((x, y) => errors(y) - errors(x));
  const healthy = a && !unhealthy.length && !all.some(f => tones[f.severity]);
  return [
    el("ul", {class: "plain findings"},
      unhealthy.slice(0, mostFunctions).map(f => finding(errorShare(f) >= problemShare ? "problem" : "warning",
        [el("b", {}, functionLink(f.function)), ` has errors in ${percent(errorShare(f))} of its calls`],
        [el("a", {href: failuresLink({minutes, function: f.function})}, count(errors(f), "error")),
          ` in ${count(f.calls, "call")} of the last ${minutes} minutes.`])),
      all.map(f => finding(f.severity, [places(f.where), ` ${f.problem}`], f.fix))),
    el("p", {class: "quiet"}, healthy && [badge("no problems", "good"), " "],
      unhealthy.length > mostFunctions && [el("a", {href: link("function", {minutes, sort: "-Errors"})},
        `${count(unhealthy.length - mostFunctions, "more function")} with errors`), ". "],
      el("code", {}, "rubato doctor"), checked && ` checked ${checked}`, "."),
  ];
}

/** @param {import("./activity.js").Stats} s */
const errorShare = s => errors(s) / s.calls;

/** @param {string} severity @param {any} problem @param {any} detail */
const finding = (severity, problem, detail) =>
  el("li", {}, badge(severity, tones[severity]), el("div", {}, problem, el("div", {class: "quiet"}, detail)));

/** @param {string[]} where like "node edge/n1" */
function places(where) {
  const shown = where.slice(0, mostPlaces).map((place, i) => {
    const [, zone, name] = /^node ([^/ ]+)\/(\S+)$/.exec(place) ?? [];
    return [i > 0 && ", ", name ? el("a", {href: link("node", {name, zone})}, place) : place];
  });
  return el("b", {}, shown, where.length > mostPlaces && ` and ${where.length - mostPlaces} more`);
}
