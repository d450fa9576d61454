// @ts-check
// The current capacity and queue of each zone.
import {readActivity} from "./activity.js";
import {api, el, link, ms, query} from "./lib.js";
import {allZones, count, few, functionLink, memory, meter, mostZones, partOfSlot, percent} from "./parts.js";
import {zoneBadge} from "./zone-table.js";

/** @typedef {import("./call-list.js").Call} Call */

/** Fewer delayed calls say nothing about their effect. */
const fewCalls = 10;

/** @param {(zones: import("./parts.js").Zone[]) => void} showTable gets the zones if they are too many for cards */
export async function zoneCards(showTable) {
  const {zones, note, denied} = await allZones();
  showTable(zones.length > mostZones ? zones : []);
  if (zones.length > mostZones) return note ? el("p", {class: "notice warn"}, note) : null;
  const waiting = await readActivity("/calls", {status: "waiting", limit: 500}).then(list => list.calls, () => []);
  if (denied) {
    return el("section", {class: "card"}, el("h2", {}, "Your queue"), queue(waiting, waiting.length),
      el("p", {class: "quiet"}, note));
  }
  const views = await Promise.allSettled(zones.map(zone => api(`/zone${query({zone: zone.name})}`)));
  return [
    note && el("p", {class: "notice warn"}, note),
    el("div", {class: "cards"}, zones.map(({name, state}, i) => {
      const got = views[i], zone = name || (got.status === "fulfilled" ? got.value.zone : "");
      return el("section", {class: "card", "data-key": zone},
        el("h2", {}, el("a", {href: link("nodes", {zone})}, `Zone ${zone}`), " ",
          state && zoneBadge(zones[i])),
        got.status === "rejected" ? el("p", {class: "notice error"}, got.reason.message) :
          describe(got.value, waiting.filter((/** @type {Call} */ call) => call.zone === zone)));
    })),
  ];
}

/** @param {any} view as in /v1/zone @param {Call[]} waiting */
function describe(view, waiting) {
  const {load, used} = view, slots = used?.slots_taken ?? load.Busy;
  return [
    el("p", {class: "quiet"}, `Leader: ${view.leader}. Policy: ${view.policy}`,
      view.mode !== "on" && `, mode: ${view.mode}`,
      view.trial && [", ", el("a", {href: link("trial", {zone: view.zone})}, "on trial")], "."),
    el("div", {class: "room"},
      el("span", {}, "Slots"), meter(slots, load.Slots, slots >= load.Slots ? "warn" : ""),
      el("span", {title: partOfSlot}, `${few(slots)} of ${load.Slots} in use`,
        used && `, ${count(used.running, "call")} running`),
      used && [
        el("span", {}, "Memory"), meter(used.mem_used_mb, used.mem_mb),
        el("span", {}, `${memory(used.mem_used_mb)} of ${memory(used.mem_mb)} used, ` +
          `${memory(used.promised_mb)} reserved`),
      ]),
    el("h3", {}, "Queue"),
    queue(waiting, Math.max(load.Queued + load.Delayed, waiting.length)),
    view.async > 0 && el("p", {}, el("a", {href: link("queue", {zone: view.zone})},
      `${count(view.async, "asynchronous call")} stored`), ", including running ones"),
    effectOfDelays(view.guard),
  ];
}

/** Lists the functions whose calls wait, the longest queue first. @param {Call[]} calls @param {number} total */
function queue(calls, total) {
  if (!total) return el("p", {class: "quiet"}, "No calls are waiting.");
  /** @type {Map<string, Call[]>} */
  const byFunction = new Map();
  for (const call of calls) byFunction.set(call.function, [...byFunction.get(call.function) ?? [], call]);
  return el("ul", {class: "plain"},
    el("li", {}, el("a", {href: link("calls", {status: "waiting"})}, `${count(total, "call")} waiting`)),
    [...byFunction].sort((a, b) => b[1].length - a[1].length).map(([id, own]) =>
      el("li", {}, functionLink(id, own[0].model), ` ${own.length}`,
        el("span", {class: "quiet"}, `, longest wait ${ms(Math.max(...own.map(call => call.duration_ms)))}`))));
}

/** @param {{stopped: boolean, calls: number, ratio: number, doubt: number}} breaker */
function effectOfDelays({stopped, calls, ratio, doubt}) {
  if (stopped) {
    return el("p", {class: "notice warn"},
      "Circuit breaker open: waiting increased latency, so only a few probe calls wait for a better node.");
  }
  if (!(calls >= fewCalls) || Math.max(ratio, 1 / ratio) <= doubt) return null;
  // The prediction is too rough for a figure such as 100 %.
  const effect = ratio < 0.1 ? "far less time than" : ratio < 1 ? `${percent(1 - ratio)} less time than` :
    ratio < 2 ? `${percent(ratio - 1)} more time than` : `${few(ratio)} times as long as`;
  return el("p", {class: "quiet"}, "The last calls that waited for a better node took ",
    el("b", {class: ratio < 1 ? "good" : "warn"}, effect), " predicted for the free node.");
}
