// A table that people sort by its headings.
import {currentView, el, remember} from "./lib.js";
import {patch} from "./patch.js";

/**
 * @typedef {object} Column
 * @property {string} name the heading
 * @property {(row: any) => string | number} value by which rows are sorted
 * @property {(row: any) => any} [show] what the cell has, if not the value: text or elements
 * @property {boolean} [num] numbers: aligned to the right, the largest first
 * @property {boolean} [wrap] long text may break
 * @property {string} [title] explains the heading
 */

/**
 * Makes a table. Rows keep the order in which they come until somebody chooses a heading. The URL has that choice.
 * @param {string} label what the table has, for those who cannot see it
 * @param {Column[]} columns the first one names the row
 * @param {(row: any) => string} key tells rows apart
 * @param {{href?: (row: any) => string, fixed?: boolean, most?: number, sorted?: () => void}} [options] href is opened
 *   by a click on the row; fixed tables cannot be sorted; most limits the rows that are shown, after sorting; sorted is
 *   called after a click on a heading
 * @returns {{element: HTMLElement, update: (rows: any[]) => void}}
 */
export function table(label, columns, key, {href, fixed, most, sorted} = {}) {
  let rows = [], by = null, down = false;
  const body = el("tbody", {onclick: ({target}) => {
    const to = target.closest("tr")?.dataset.href;
    if (to && !target.closest("a, button") && getSelection().isCollapsed) location.hash = to;
  }});
  const heads = columns.map(column => el("th", {scope: "col", class: kind(column), title: column.title},
    fixed ? column.name : el("button", {type: "button", class: "sort", onclick: () => {
      sortBy(column, by === column ? !down : !!column.num);
      remember({sort: (down ? "-" : "") + column.name});
      sorted?.();
    }}, column.name)));
  const [, minus, name] = /^(-?)(.*)/s.exec(currentView()[1].sort ?? "");
  if (!fixed) sortBy(columns.find(column => column.name === name), !!minus);

  function sortBy(column, descending) {
    [by, down] = [column, descending];
    columns.forEach((c, i) => {
      if (c === by) heads[i].setAttribute("aria-sort", down ? "descending" : "ascending");
      else heads[i].removeAttribute("aria-sort");
    });
    draw();
  }

  function draw() {
    const ordered = by ? [...rows].sort((a, b) => (down ? -1 : 1) * compare(by.value(a), by.value(b))) : rows;
    patch(body, ordered.slice(0, most).map(row => el("tr", {"data-key": key(row), "data-href": href?.(row)},
      columns.map((column, i) => el(i ? "td" : "th", {scope: i ? null : "row", class: kind(column)},
        (column.show ?? column.value)(row))))));
  }

  return {
    element: el("div", {class: "scroll", tabindex: 0, role: "region", "aria-label": label},
      el("table", {}, el("thead", {}, el("tr", {}, heads)), body)),
    update(next) {
      rows = next;
      draw();
    },
  };
}

/**
 * Makes a table with its rows, for content that is made again on each load.
 * @param {string} label @param {Column[]} columns @param {(row: any) => string} key @param {any[]} rows
 * @returns {HTMLElement}
 */
export function fixedTable(label, columns, key, rows) {
  const made = table(label, columns, key, {fixed: true});
  made.update(rows);
  return made.element;
}

const kind = column => [column.num && "num", column.wrap && "wrap"].filter(Boolean).join(" ") || null;

const collator = new Intl.Collator("en", {numeric: true}); // localeCompare would make one for each comparison

const compare = (a, b) => typeof a === "number" && typeof b === "number" ? a - b : collator.compare(a, b);
