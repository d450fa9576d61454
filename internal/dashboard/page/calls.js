// @ts-check
// The calls of all zones, filtered by function, status, node and duration, or found by ID.
import {minutesOf, rangePicker} from "./activity.js";
import {callList, deadLetters} from "./call-list.js";
import {findFunctions} from "./function-list.js";
import {el, go, remember} from "./lib.js";
import {searchField} from "./pager.js";
import {closer, titleBar} from "./panel.js";
import {patch} from "./patch.js";

export const title = "Calls";

/** @type {[string, string][]} */
const statuses = [
  ["", "All"], ["failed,rejected", "Errors"], ["failed", "Failed"], ["rejected", "Rejected"],
  [deadLetters, "Dead letters"], ["succeeded", "Succeeded"], ["running", "Running"], ["waiting", "Waiting"],
  ["canceled", "Canceled"],
];

/** How many functions the filter suggests. */
const mostSuggestions = 20;

/** @param {HTMLElement} root @param {Object<string, string>} parameters */
export function open(root, parameters) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  const minutes = minutesOf(parameters);
  const {status, function: id, node, zone, min_ms, async, after} = parameters;
  /** @type {Object<string, string | undefined>} */
  const filter = {status, function: id, node, zone, min_ms, async, after};

  /** @param {string} name of the parameter @param {string} label @param {HTMLElement} control */
  function field(name, label, control) {
    const input = /** @type {HTMLInputElement} */ (control), box = input.type === "checkbox";
    input.name = name;
    if (box) input.checked = !!filter[name];
    else input.value = filter[name] ?? "";
    input.addEventListener("change", () => {
      filter[name] = box ? (input.checked ? "true" : "") : input.value.trim();
      filter.after = "";
      if (name === "node") filter.zone = "";
      remember(filter);
      adapt();
      list.reload();
    });
    return el("label", {class: box && "check"}, box ? [input, label] : [label, input]);
  }

  const suggestions = el("datalist", {id: "functions"});
  const suggest = () => findFunctions(mostSuggestions, {search: functions.value.trim()})
    .then(found => patch(suggestions, options(found.map(f => [f.id, f.label]))), () => {}); // the list has the error
  const functions = searchField("", suggest);
  functions.setAttribute("list", suggestions.id);
  functions.addEventListener("focus", suggest);
  const onlyCalls = [
    field("node", "Node", el("input", {type: "search", placeholder: "All", size: 12})),
    field("min_ms", "Slower than (ms)", el("input", {type: "number", min: 0, step: "any", placeholder: "0"})),
    field("async", "Only asynchronous", el("input", {type: "checkbox"})),
    rangePicker("calls", minutes),
  ];
  const adapt = () => {
    for (const control of onlyCalls) control.hidden = filter.status === deadLetters;
  };
  const list = callList(stops, () => ({...filter, minutes}));
  root.append(
    titleBar(title, findByID(), onlyCalls.at(-1)),
    el("div", {class: "filters"}, field("function", "Function", functions), suggestions,
      field("status", "Status", el("select", {}, options(statuses))), onlyCalls.slice(0, -1)),
    list.element);
  adapt();
  return closer(stops);
}

/** Opens the page of a call, which also looks among dead letters and stored results. */
function findByID() {
  const id = /** @type {HTMLInputElement} */ (el("input", {
    type: "search", name: "id", placeholder: "Call ID", "aria-label": "Call ID", size: 28, required: true,
    pattern: String.raw`\s*[\w\-]+\s*`, title: "An ID from X-Request-Id, a log or a dead letter", spellcheck: "false",
  }));
  return el("form", {class: "find", role: "search", onsubmit: (/** @type {Event} */ event) => {
    event.preventDefault();
    go("call", {id: id.value.trim()});
  }}, id, el("button", {}, "Find"));
}

/** @param {string[][]} pairs of value and label */
const options = pairs => pairs.map(([value, label]) => el("option", {value}, label));
