// A function's measured and predicted execution time in the last hour, in one zone.
import {api, el, every, ms} from "./lib.js";
import {chart} from "./chart.js";
import {allZones, count, mostZones} from "./parts.js";
import {patch} from "./patch.js";

const pause = 10_000, minute = 60_000, minutes = 60;

/**
 * Shows the zone in which the function was called most, until another one is chosen.
 * @param {string} name of the function as the route has it
 * @param {Object<string, string>} headers of each request
 * @param {(() => void)[]} stops gets what stops it
 * @param {import("./deployments.js").DeploymentLog} deployments
 * @returns {{element: HTMLElement, draw: () => void}}
 */
export function hours(name, headers, stops, deployments) {
  const body = el("div", {class: "hour"}, el("p", {class: "quiet"}, "Loading …"));
  let chosen = null, zones = [];
  const draw = () => {
    if (!zones.length) return; // still loading
    const known = zones.filter(zone => zone.minutes);
    const busiest = known.reduce((a, b) => calls(b) > calls(a) ? b : a, known[0]);
    const shown = known.find(zone => zone.name === chosen) ?? busiest;
    patch(body,
      known.length > 1 && el("div", {class: "row", role: "group", "aria-label": "Zone"}, known.map(zone =>
        el("button", {type: "button", "aria-pressed": String(zone === shown), "data-key": zone.name, onclick: () => {
          chosen = zone.name;
          draw();
        }}, `${zone.name}: ${count(calls(zone), "call")}`))),
      zones.filter(zone => zone.error).map(zone => el("p", {class: "quiet"},
        `Stats are unavailable${zone.name && ` in zone ${zone.name}`}: ${zone.error}`)),
      shown && charts(shown, deployments));
  };
  stops.push(every(pause, async () => {
    const busiest = (await allZones()).zones.toSorted((a, b) => rate(b, name) - rate(a, name)).slice(0, mostZones);
    busiest.sort((a, b) => a.name.localeCompare(b.name));
    zones = await Promise.all(busiest.map(zone => read(name, zone.name, headers)));
    draw();
  }));
  return {element: el("section", {class: "card"}, el("h2", {}, "Prediction in the last hour"), body), draw};
}

/** The calls per second in a zone's last report. @param {import("./parts.js").Zone} zone @param {string} name */
const rate = (zone, name) =>
  zone.status?.Digest?.classes?.find(c => c.class.endsWith("/" + name.split(".")[0]))?.rate_per_s ?? 0;

async function read(name, zone, headers) {
  const query = zone ? "?zone=" + encodeURIComponent(zone) : "";
  try {
    const got = await api(`/functions/${encodeURIComponent(name)}/hour${query}`, {headers});
    return {name: zone || got.zone || "", minutes: got.minutes};
  } catch (error) {
    return {name: zone, error: error.message};
  }
}

const calls = zone => zone.minutes.reduce((sum, m) => sum + m.calls, 0);

function charts(zone, deployments) {
  if (!calls(zone)) {
    return el("p", {class: "quiet"}, "Nothing to compare: no call has run here in the last hour, or since the " +
      "schedulers started.");
  }
  const now = Math.floor(Date.now() / minute);
  const by = new Map(zone.minutes.map(m => [Math.floor(new Date(m.at) / minute), m]));
  const slots = Array.from({length: minutes}, (_, i) => now - minutes + 1 + i);
  const times = slots.map(slot => new Date(slot * minute));
  const values = field => slots.map(slot => by.get(slot)?.[field] ?? null);
  const line = (name, kind, field) => ({name, kind, values: values(field)});
  return chart("Mean execution time", times, [line("measured", "main", "mean_ms"),
    line("predicted", "dashed", "predicted_ms")], ms, deployments.since(+times[0]));
}
