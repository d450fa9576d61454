// Buttons that change how a zone decides: its policy, and how far that acts. Each choice says what will happen.
import {el, link} from "./lib.js";
import {change, confirmed, percent} from "./parts.js";

/** The choices, by the field of POST /v1/policy. The command line has more policies. */
const choices = {
  mode: ({policy, fallback, settings}) => ({
    on: `${policy} schedules all calls.`,
    canary: `${policy} schedules ${percent(settings?.canary)} of the calls, and ${fallback} the rest. ` +
      `${policy} orders all waiting calls.`,
    shadow: `${fallback} schedules all calls, and none waits for a better node. ` +
      `The decisions of ${policy} are only recorded.`,
    off: `${fallback} schedules all calls, and none waits for a better node. This overrides per-function modes.`,
    default: "The configured mode.",
  }),
  policy: () => ({
    rubato: "A call may wait for a better node even if another is free.",
    "least-loaded": "A call runs on the free node with the lowest slot utilization.",
    hiku: "A call runs in an idle sandbox of its function, or else on the node with the fewest calls.",
    "power-of-two": "A call runs on the less loaded of two random free nodes.",
    "round-robin": "A call runs on the next free node.",
    random: "A call runs on a random free node.",
    default: "The configured policy.",
  }),
};

/** @param {object} view of the zone, as in /v1/zone @returns {HTMLElement} */
export function modes(view) {
  const {zone, policy, mode, fallback} = view;
  const button = what => el("button", {
    type: "button", "data-key": [zone, policy, mode, fallback].join(" "), onclick: () => choose(view, what),
  }, `Change ${what}`);
  return el("div", {class: "row"}, el("span", {}, `Policy: ${policy}, mode: ${mode}`),
    button("mode"), button("policy"),
    el("a", {href: link("trial", {zone})}, view.trial ? "Trial in progress" : "Policy trial"));
}

async function choose(view, what) {
  const {zone} = view, now = view[what].split("=")[0]; // canary=0.05
  const list = el("div", {class: "choices"}, Object.entries(choices[what](view)).map(([value, effect]) =>
    el("label", {}, el("input", {type: "radio", name: what, value, checked: value === now}),
      el("span", {}, el("b", {}, value), ": ", effect))));
  if (!await confirmed(`Change the ${what} of zone ${zone}?`, [list, el("p", {},
    "The change applies immediately, including to waiting calls, and persists across restarts and failovers.",
    view.trial && " It stops the policy trial.")],
  "Change")) return;
  const value = list.querySelector(":checked")?.value;
  if (!value) return;
  await change(`Zone ${zone}`, `/policy?zone=${encodeURIComponent(zone)}`, {method: "POST", body: {[what]: value}});
}
