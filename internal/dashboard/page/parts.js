// Small parts that several views show.
import {api, color, el, link, notice} from "./lib.js";

/** A share as a short text: "0 %", "0.4 %", "12 %". @param {number?} share from 0 to 1 @returns {string} */
export function percent(share) {
  if (share == null || Number.isNaN(share)) return "–";
  const x = 100 * share;
  return `${x && x < 9.95 ? +x.toFixed(x < .1 ? 2 : 1) : Math.round(x)} %`;
}

/** A number with few digits: 0.04, 0.15, 7.3, 120. @param {number?} x @returns {string} */
export const few = x => x == null ? "–" : String(x < 9.95 ? +x.toPrecision(2) : Math.round(x));

/** A number with its noun: "1 call", "3 calls". @param {number} n @param {string} noun @returns {string} */
export const count = (n, noun) => `${n} ${noun}${n === 1 ? "" : "s"}`;

/** Memory given in MB, as people read it: "512 MB", "1.5 GB". @param {number} mb @returns {string} */
export const memory = mb => mb < 1000 ? `${Math.round(mb)} MB` : `${few(mb / 1024)} GB`;

/** Explains why eight calls can take no slot. */
export const partOfSlot = "With usage-based accounting, an I/O-bound call uses a fraction of a slot.";

/** A bar that shows a part of a whole. @param {number} part @param {number} whole @param {string} [tone] warn or bad */
export function meter(part, whole, tone = "") {
  const full = el("i");
  full.style.width = `${whole > 0 ? Math.min(100, 100 * part / whole) : 0}%`;
  return el("div", {class: `meter ${tone}`.trim(), "aria-hidden": "true"}, full); // the text beside it says the same
}

/** A number with its name below it. @param {string} value @param {string} name @param {string} [tone] warn or bad */
export function stat(value, name, tone) {
  return el("div", {class: "stat"}, el("b", {class: tone || null}, value), name);
}

/** A state in its colour. @param {string} state @param {string} [tone] good, warn or bad */
export const badge = (state, tone = "") => el("span", {class: `badge ${tone}`.trim()}, state);

/** A small square in a function's colour. @param {string} id "tenant/name" */
export function swatch(id) {
  const square = el("span", {class: "swatch"});
  square.style.background = color(id);
  return square;
}

/**
 * A function's name with its colour, as a link to its view.
 * @param {string} id "tenant/name" @param {string} [model] that it stands for, which then names it
 */
export const functionLink = (id, model) =>
  el("a", {href: link("function", {name: id}), class: "function"}, swatch(model ?? id), model ?? short(id));

/** Leaves out the tenant that everybody is without tokens. @param {string} id "tenant/name" @returns {string} */
export const short = id => id.replace(/^default\//, "");

/** Whether a search finds a function, as in /v1/functions. @param {string} id @param {string} search */
export const matches = (id, search) =>
  (search.includes("/") ? id : short(id)).toLowerCase().includes(search.toLowerCase());

/** @typedef {{name: string, state: string, status?: any}} Zone status is as in /v1/zones */

/** A view asks at most so many zones one by one. */
export const mostZones = 8;

/** The zones as they were last told. */
let last = null;

/**
 * Returns the zones that the page can ask, or only the gateway's own for those who may not see all.
 * @returns {Promise<{zones: Zone[], note?: string, denied?: boolean}>} note says what is
 *   missing, and denied that the token is not an operator's
 */
export async function allZones() {
  try {
    const got = await api("/zones");
    last = [...got.zones, ...got.unlinked ?? []].map(status => ({name: status.Name, state: status.State, status}));
    return {zones: last};
  } catch (error) {
    const zones = [{name: "", state: ""}];
    if (denied(error)) return {zones, denied: true, note: "Without an operator token, you see only your own calls."};
    if (!error.status || error.status === 502) throw error; // the dashboard or the gateway does not answer
    if (last) return {zones: last, note: `Zone states may be stale: ${error.message}`};
    return {zones, note: `Showing only the gateway's zone: ${error.message}`};
  }
}

/** Whether an error means that the token does not suffice. @param {any} error @returns {boolean} */
export const denied = error => error.status === 401 || error.status === 403;

/**
 * Changes something in the cluster. If that fails, the top of the page says why.
 * @param {string} what names it in the message
 * @param {string} path @param {object} options as for api() of lib.js
 */
export async function change(what, path, options) {
  notice(await api(path, options).then(() => "", error => `${what}: ${error.message}`), what);
}

/**
 * Asks before something changes.
 * @param {string} question @param {any} effect says what will happen: text or elements
 * @param {string} action name of the button
 * @returns {Promise<boolean>} whether to do it
 */
export function confirmed(question, effect, action) {
  return new Promise(resolve => {
    const dialog = el("dialog", {"aria-label": question, onclose: () => {
      dialog.remove();
      resolve(dialog.returnValue === "yes");
    }},
    el("h2", {}, question), el("div", {}, effect), el("div", {class: "row"},
      el("button", {type: "button", class: "primary", onclick: () => dialog.close("yes")}, action),
      el("button", {type: "button", onclick: () => dialog.close("")}, "Cancel")));
    document.body.append(dialog);
    dialog.showModal();
  });
}
