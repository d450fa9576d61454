// @ts-check
// The controls of lists that a gateway filters and cuts into pages.
import {currentView, el, go} from "./lib.js";

/** The pause in typing after which a search starts, in ms. Each search reads the gateway's catalog. */
const typingPause = 250;

/** @param {string} value @param {() => void} changed */
export function searchField(value, changed) {
  let timer = 0;
  const field = el("input", {type: "search", name: "search", value, placeholder: "All", oninput: () => {
    clearTimeout(timer);
    timer = window.setTimeout(() => field.isConnected && changed(), typingPause);
  }});
  return /** @type {HTMLInputElement} */ (field);
}

/**
 * Returns the buttons that open other pages of this view, if it has any. The browser's "back" is the previous page.
 * @param {string} parameter of the URL, which says where a page starts
 * @param {string | number} start of this page; empty on the first one
 * @param {string | number} next where the next page starts; empty on the last one
 */
export function pager(parameter, start, next) {
  /** @param {string} label @param {string | number} to @param {boolean} disabled */
  const button = (label, to, disabled) => el("button", {type: "button", disabled, "data-key": to, onclick: () => {
    const [view, parameters] = currentView();
    go(view, {...parameters, [parameter]: to});
  }}, label);
  return !!(start || next) && el("p", {}, button("First page", "", !start), " ", button("Next page", next, !next));
}
