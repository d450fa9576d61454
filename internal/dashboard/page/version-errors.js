// @ts-check
// The calls and errors of each version of one function, by which a canary is judged.
import {errors} from "./activity.js";
import {el} from "./lib.js";
import {badge, count, percent} from "./parts.js";
import {fixedTable} from "./table.js";

/** @typedef {{name: string, version: number, other?: number, other_permille?: number}} Alias */

/** How many versions are listed, the newest ones. Those of an alias always are. */
const mostVersions = 10;

/** @param {import("./activity.js").Activity} a of one function @param {Alias[]} aliases */
export function versionErrors(a, aliases) {
  if (!a.total.calls) return el("p", {class: "quiet"}, "No call has completed in this range.");
  const all = [...a.versions ?? []].sort((x, y) => y.version - x.version);
  const rows = all.map(v => ({...v, aliases: aliasesOf(v.version, aliases)}))
    .filter((v, i) => i < mostVersions || v.aliases.length);
  const calls = all.reduce((n, v) => n - v.calls, a.total.calls);
  const failures = all.reduce((n, v) => n - v.errors, errors(a.total));
  return [
    rows.length > 0 && fixedTable("Errors by version", columns, v => String(v.version), rows),
    rows.length < all.length &&
      el("p", {class: "quiet"}, `Not listed: ${count(all.length - rows.length, "older version")}.`),
    calls > 0 && el("p", {class: "quiet"}, `Without a version: ${count(calls, "call")}, ${count(failures, "error")}. `,
      "These reached no node."),
  ];
}

/**
 * Names the aliases of a version, with its share of their calls: "live 10 %".
 * @param {number} version @param {Alias[]} all
 */
const aliasesOf = (version, all) => all.filter(a => a.version === version || a.other === version).map(a => {
  const other = (a.other_permille ?? 0) / 1000;
  return other ? `${a.name} ${percent(a.other === version ? other : 1 - other)}` : a.name;
});

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Version", value: v => v.version,
    show: v => [v.version, v.aliases.map((/** @type {string} */ name) => [" ", badge(name)])]},
  {name: "Calls", value: v => v.calls, num: true},
  {name: "Errors", value: v => v.errors, num: true, title: "Failed and rejected calls"},
  {name: "Error rate", value: v => v.errors / v.calls, num: true,
    show: v => v.errors ? badge(percent(v.errors / v.calls), "bad") : percent(0)},
];
