// @ts-check
// All zones of a large cluster in one table. It needs only their reports to the coordinators, and asks no zone.
import {currentView, el, link, remember} from "./lib.js";
import {badge, count, percent} from "./parts.js";
import {patch} from "./patch.js";
import {table} from "./table.js";

/** @typedef {import("./parts.js").Zone} Zone */

/** How many rows are shown. The search finds the others. */
const mostRows = 50;
const nanosecondsPerDay = 86_400e9;

/**
 * Says what is wrong with a zone. A lower rank is worse.
 * @param {Zone} zone @returns {{rank: number, text: string, tone: string}}
 */
function condition({state, status}) {
  const health = status.Digest?.health;
  const longGone = status.JoinedSite && status.Silence > nanosecondsPerDay;
  if (status.Cloned) return {rank: 0, text: "cloned", tone: "bad"};
  if (state === "unlinked") return {rank: 5, text: "not linked yet", tone: ""};
  if (longGone) return {rank: 4, text: "offline for over a day", tone: ""};
  if (state !== "live") return {rank: 2, text: "offline", tone: "bad"};
  if (health?.problems) return {rank: 1, text: count(health.problems, "problem"), tone: "bad"};
  if (status.Behind) return {rank: 3, text: "behind", tone: "warn"};
  return {rank: 6, text: state, tone: "good"};
}

/** @param {Zone} zone */
export function zoneBadge(zone) {
  const {text, tone} = condition(zone);
  return badge(text, tone);
}

/** @param {Zone} zone */
const digest = zone => zone.status.Digest ?? {};

/** @param {Zone} zone */
const errorShare = zone => digest(zone).health?.errors / digest(zone).health?.calls || 0;

/** @param {string} name @param {(digest: any) => number | undefined} read @returns {import("./table.js").Column} */
const number = (name, read) =>
  ({name, num: true, value: zone => read(digest(zone)) ?? -1, show: zone => String(read(digest(zone)) ?? "–")});

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Zone", value: zone => zone.name, show: zone => el("a", {href: link("nodes", {zone: zone.name})}, zone.name)},
  {name: "State", value: zone => condition(zone).rank, show: zoneBadge},
  {...number("Calls", d => d.health?.calls), title: "Since the zone's leader started"},
  {name: "Errors", value: errorShare, num: true, show: zone => digest(zone).health ? percent(errorShare(zone)) : "–"},
  number("Dead letters", d => d.health?.dead_letters),
  number("Running", d => d.busy),
  number("Queued", d => d.queued),
  {name: "Release", value: zone => digest(zone).release ?? ""},
];

/** @returns {{element: HTMLElement, update: (zones: Zone[]) => void}} the element is hidden while it has no zones */
export function zoneTable() {
  /** @type {Zone[]} */
  let zones = [];
  const list = table("Zones", columns, zone => zone.name, {most: mostRows}), summary = el("p", {class: "quiet"});
  const search = /** @type {HTMLInputElement} */ (el("input", {type: "search", name: "zones", oninput: () => {
    remember({zones: search.value});
    draw();
  }}));
  search.value = currentView()[1].zones ?? "";
  const element = el("section", {class: "card", hidden: true}, el("h2", {}, "Zones"),
    el("div", {class: "filters"}, el("label", {}, "Search", search)), summary, list.element);

  function draw() {
    const wanted = search.value.trim().toLowerCase();
    const found = zones.filter(zone => [zone.name, condition(zone).text, digest(zone).release].join().includes(wanted));
    const bad = found.filter(zone => condition(zone).tone === "bad").length;
    list.update(found.sort((a, b) => condition(a).rank - condition(b).rank || errorShare(b) - errorShare(a)));
    patch(summary, `${count(found.length, "zone")}, ${bad} with a problem.`,
      found.length > mostRows && ` The table has the first ${mostRows}.`);
    element.hidden = !zones.length;
  }

  return {element, update(next) {
    zones = next;
    draw();
  }};
}
