// @ts-check
// A zone's current or last policy trial: how the policies differ, and the latency of each period.
import {api, color, el, every, link, ms, query, svg, time} from "./lib.js";
import {badge, change, confirmed, count, denied, percent} from "./parts.js";
import {patch} from "./patch.js";
import {fixedTable} from "./table.js";

export const title = "Policy trial";

/**
 * @typedef {{value: number, diff: number, low: number, high: number}} Metric
 * @typedef {{policy: string, dropped?: string, periods: number, calls: number, latency_ms: Metric, slot_ms: Metric,
 *   missed_share: Metric, unserved_share: Metric, score: Metric}} Arm
 * @typedef {{start: string, arm: number, calls: number, latency_ms: number}} Period
 * @typedef {{zone: string, state: string, policy: string, rounds: number, arms: Arm[], periods: Period[],
 *   summary: string, winner?: string, plan: {start: string, period_ms: number, washout_ms: number}}} Trial
 */

/** @param {HTMLElement} root @param {{zone?: string}} parameters @returns {() => void} closes the view */
export function open(root, {zone}) {
  const body = el("div", {}, el("p", {class: "quiet"}, "Loading …"));
  root.append(el("p", {}, el("a", {href: link("nodes", {zone})}, "Nodes")),
    el("h1", {}, zone ? `${title} in ${zone}` : title), body);
  return every(2000, async () => {
    patch(body, await api(`/policy/trial${query({zone})}`).then(describe, error => {
      if (denied(error)) return el("p", {}, "Viewing trials requires an operator token.");
      if (error.code !== "not_found") throw error;
      return el("p", {}, "This zone has had no trial. To compare policies on its traffic, run ",
        el("code", {}, `rubato policy trial rubato least-loaded${zone ? ` --zone ${zone}` : ""}`), ".");
    }));
  });
}

/** @param {Trial} trial */
function describe(trial) {
  const {plan, arms, rounds} = trial, live = arms.filter(arm => !arm.dropped), running = trial.state === "running";
  return [
    el("p", {}, badge(trial.state, trial.winner ? "good" : running ? "info" : ""), " ", trial.summary, " ",
      running && el("button", {type: "button", onclick: () => stop(trial.zone)}, "Stop")),
    el("p", {class: "quiet"}, `Since ${time(plan.start)}: ${count(rounds, "round")}. Periods last ` +
      `${ms(plan.period_ms)}, of which the first ${ms(plan.washout_ms)} are not measured. ` +
      `Current policy: ${trial.policy}.`),
    arms.map(({policy, dropped}) => dropped &&
      el("p", {class: "notice warn"}, `Dropped ${policy}, which overloaded the zone: ${dropped}.`)),
    rounds > 0 && fixedTable("Results", columns, arm => String(arms.indexOf(arm)), live),
    rounds > 1 && live.length > 1 && el("section", {class: "card"},
      el("h2", {}, `Difference from ${live[0].policy}`),
      el("p", {class: "quiet"}, "Left is better. Bars are 95 % confidence intervals: " +
        "one that crosses the line shows no clear difference."),
      el("div", {class: "cards charts"},
        intervals("Latency", live, arm => relative(arm.latency_ms), "%"),
        intervals("Slot time", live, arm => relative(arm.slot_ms), "%"),
        intervals("Missed deadlines", live, arm => arm.missed_share, "points"),
        intervals("Score", live, arm => relative(arm.score), "%"))),
    trial.periods.length > 0 && el("section", {class: "card"}, periods(trial)),
  ];
}

/** @param {string} zone */
async function stop(zone) {
  if (await confirmed("Stop the trial?", "The zone returns to its own policy, and there is no verdict.", "Stop")) {
    await change(`Zone ${zone}`, `/policy/trial${query({zone})}`, {method: "DELETE"});
  }
}

/** @param {string} policy */
function legend(policy) {
  const square = el("span", {class: "swatch"});
  square.style.background = color(policy);
  return [square, policy];
}

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Policy", value: arm => arm.policy, show: arm => legend(arm.policy)},
  {name: "Periods", value: arm => arm.periods, num: true},
  {name: "Calls", value: arm => arm.calls, num: true},
  {name: "Latency", value: arm => ms(arm.latency_ms.value), num: true, title: "Mean of the calls that ran"},
  {name: "Slot time", value: arm => ms(arm.slot_ms.value), num: true, title: "For each call, including prewarms"},
  {name: "Missed", value: arm => percent(arm.missed_share.value), num: true, title: "Late or unserved calls"},
  {name: "Unserved", value: arm => percent(arm.unserved_share.value), num: true, title: "Rejected or unfinished calls"},
  {name: "Score", value: arm => arm.score.value.toFixed(2), num: true, title: "Weighted sum; less is better"},
];

/** Returns a difference as a share of the first policy's value. @param {Metric} metric @returns {Metric} */
function relative({value, diff, low, high}) {
  const base = value - diff || Infinity;
  return {value, diff: diff / base, low: low / base, high: high / base};
}

/**
 * Draws the differences of all policies from the first, on a common scale.
 * @param {string} label @param {Arm[]} arms @param {(arm: Arm) => Metric} of @param {string} unit of 100 times a value
 */
function intervals(label, [, ...arms], of, unit) {
  const reach = Math.max(.01, ...arms.map(of).flatMap(m => [-m.low, m.high]));
  const x = (/** @type {number} */ value) => (50 + 48 * value / reach).toFixed(1);
  const number = (/** @type {number} */ value) => (value < 0 ? "" : "+") + (100 * value).toFixed(reach < .1 ? 1 : 0);
  return el("figure", {class: "intervals"}, el("figcaption", {}, el("b", {}, label)), arms.map(arm => {
    const {diff, low, high} = of(arm), text = `${number(diff)} ${unit} (${number(low)} to ${number(high)})`;
    return [
      el("span", {}, arm.policy), el("span", {}, text),
      svg("svg", {viewBox: "0 0 100 10", preserveAspectRatio: "none", "aria-hidden": "true",
        class: high < 0 ? "good" : low > 0 ? "bad" : ""},
      svg("path", {class: "zero", d: "M50 0V10"}),
      svg("path", {d: `M${x(low)} 5H${x(high)}`}),
      svg("path", {class: "dot", d: `M${x(diff)} 5h.01`})),
    ];
  }));
}

/** Draws a bar for each period, in its policy's color. @param {Trial} trial */
function periods({periods, arms}) {
  const label = "Mean latency of each period", most = Math.max(...periods.map(p => p.latency_ms)) || 1;
  const width = 100 / periods.length;
  return el("figure", {class: "chart"},
    el("figcaption", {}, el("b", {}, label), arms.map(arm => el("span", {class: "legend"}, legend(arm.policy)))),
    el("div", {class: "marks", "aria-hidden": "true"}, [most, most / 2, 0].map(value => el("span", {}, ms(value)))),
    svg("svg", {class: "plot", viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": label},
      [0, 50, 100].map(y => svg("path", {class: "grid", d: `M0 ${y}H100`})),
      periods.map(({start, arm, calls, latency_ms: latency}, i) => svg("rect", {
        x: (i + .1) * width, width: .8 * width, y: 100 - 100 * latency / most, height: 100 * latency / most,
        fill: color(arms[arm].policy),
      }, svg("title", {}, `${time(start)}\n${arms[arm].policy}\n${count(calls, "call")}, ${ms(latency)}`)))),
    el("div", {class: "ends"}, [periods[0], periods[periods.length - 1]].map(p => el("span", {}, time(p.start)))));
}
