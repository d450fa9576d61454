// @ts-check
// Which version of a function runs where.
import {api, el} from "./lib.js";
import {badge, count} from "./parts.js";

/** How many zones of a group are named. */
const mostNames = 12;

/** @param {string} path of the function @param {Object<string, string>} headers */
export async function functionZones(path, headers) {
  const {zones, rollout} = await api(`${path}/zones`, {headers});
  /** @type {Map<string, any[]>} */
  const groups = new Map();
  for (const zone of zones) {
    const key = [zone.version, zone.wanted, zone.online].join();
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)?.push(zone);
  }
  if (!zones.length) return el("p", {class: "quiet"}, "It may run in none of the present zones.");
  return el("ul", {class: "plain"}, rollout && progress(rollout, zones),
    [...groups.values()].sort((a, b) => a.length - b.length).map(group));
}

/** @param {any} rollout @param {any[]} zones */
function progress({candidate, wave, plan, since_ms: since}, zones) {
  const runs = zones.flatMap(zone => zone.runs ?? []).filter(r => r.version === candidate);
  const total = (/** @type {string} */ key) => runs.reduce((sum, r) => sum + r[key], 0);
  const names = plan.waves.map((/** @type {any} */ w) => w.name);
  return el("li", {}, el("b", {}, `Rollout of version ${candidate}`), " ",
    badge(`wave ${wave} of ${names.length}: ${names[wave - 1]}`, "warn"),
    el("div", {class: "quiet"}, `${names.join(" → ")}. This wave began at ${new Date(since).toLocaleString()}. `,
      `${total("errors")} of ${count(total("calls"), "call")} of the new version have failed.`));
}

/** @param {any[]} zones in the same state */
function group(zones) {
  const [{version, wanted, online}] = zones;
  return el("li", {}, el("b", {}, version ? `Version ${version}` : "Unknown version"),
    ` in ${count(zones.length, "zone")} `, !online && badge("offline"), " ",
    version !== wanted && badge(`will get version ${wanted}`, "warn"),
    el("div", {class: "quiet"}, zones.slice(0, mostNames).map(zone => zone.zone).join(", "),
      zones.length > mostNames && ` and ${zones.length - mostNames} more`));
}
