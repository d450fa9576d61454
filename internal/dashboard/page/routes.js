// @ts-check
// The routes of one function, with their calls and predicted run times.
import {api, el, ms} from "./lib.js";

/** @typedef {{route: string, calls: number, run_ms?: number, key_miss_ms?: number}} Route */

/**
 * Reads the routes, and returns the content of their card.
 * @param {string} path of the function in the API
 * @param {object} headers
 */
export async function routes(path, headers) {
  /** @type {{routes: Route[], other_calls?: number, routes_off?: string, silent_zones?: string[]}} */
  const got = await api(`${path}/routes`, {headers});
  const silent = got.silent_zones && el("p", {class: "quiet"}, `No response from ${got.silent_zones.join(", ")}.`);
  if (!got.routes.length) {
    const why = got.routes_off ?? "they are learned from calls to the function URL";
    return [el("p", {class: "quiet"}, `No routes: ${why}.`), silent];
  }
  const keyed = got.routes.some(r => r.key_miss_ms);
  const headings = ["Calls", "Predicted run time", ...(keyed ? ["On affinity miss"] : [])];
  /** @param {number} [x] */
  const time = x => el("td", {class: "num"}, x ? ms(x) : "–");
  return [
    el("div", {class: "scroll", tabindex: 0, role: "region", "aria-label": "Routes"}, el("table", {},
      el("thead", {}, el("tr", {}, el("th", {scope: "col"}, "Route"),
        headings.map(text => el("th", {scope: "col", class: "num"}, text)))),
      el("tbody", {}, got.routes.map(r => el("tr", {"data-key": r.route},
        el("th", {scope: "row", class: "wrap"}, el("code", {}, r.route)), el("td", {class: "num"}, String(r.calls)),
        time(r.run_ms), keyed && time(r.key_miss_ms)))))),
    got.other_calls && el("p", {class: "quiet"}, `Calls to other routes: ${got.other_calls}.`),
    silent,
  ];
}
