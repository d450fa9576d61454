// A small chart of lines over time. Its text does not shrink with it, so it is readable on a phone, too.
import {mostNamed} from "./deployments.js";
import {clock, el, svg} from "./lib.js";

const minuteMs = 60_000;

/**
 * @typedef {object} Line
 * @property {string} name
 * @property {"main" | "second" | "dashed" | "bars failed" | "bars rejected"} kind how it is drawn
 * @property {(number | null)[]} values one for each time; null for none
 */

/**
 * Draws lines over common times.
 * @param {string} label what the chart shows
 * @param {Date[]} times the starts of consecutive minutes, at least one
 * @param {Line[]} lines
 * @param {(x: number) => string} text writes a value
 * @param {import("./deployments.js").Deployment[]} deployments from the first time on
 * @param {number} [least] end of the scale
 * @returns {HTMLElement}
 */
export function chart(label, times, lines, text, deployments, least = 0) {
  const {most, step} = scale(Math.max(least, ...lines.flatMap(line => line.values)));
  const slot = 100 / times.length, x = i => (i + .5) * slot, y = value => 100 - 100 * value / most;
  const marks = [];
  for (let value = 0; value < most + step / 2; value += step) marks.push(value);
  const minuteOf = d => Math.min((d.at - times[0]) / minuteMs, times.length - .01); // clocks differ
  const hint = i => [hourAndMinute(times[i]),
    ...lines.filter(line => line.values[i] != null).map(line => `${line.name}: ${text(line.values[i])}`),
    ...deployments.filter(d => Math.floor(minuteOf(d)) === i).slice(-mostNamed).map(d => `deployed: ${d.name}`),
  ].join("\n");
  const ticks = ticksOf(times);
  return el("figure", {class: "chart"},
    el("figcaption", {}, el("b", {}, label), lines.length > 1 && lines.map(line => el("span", {class: "legend"},
      svg("svg", {viewBox: "0 0 20 8", "aria-hidden": "true"}, 
        svg("path", {class: line.kind, d: "M1 4H19"})), line.name))),
    el("div", {class: "marks", "aria-hidden": "true"}, marks.reverse().map(value => el("span", {}, text(value)))),
    svg("svg", {class: "plot", viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": label},
      marks.map(value => svg("path", {class: "grid", d: `M0 ${y(value)}H100`})),
      ticks.map(i => svg("path", {class: "grid", d: `M${i * slot} 0V100`})),
      [...new Set(deployments.map(d => (minuteOf(d) * slot).toFixed(1)))]
        .map(at => svg("path", {class: "deployment", d: `M${at} 100v5`})),
      lines.map(({kind, values}, n) => kind.startsWith("bars") ?
        values.map((value, i) => value > 0 && svg("rect", { // side by side
          class: kind, x: x(i) + (n / lines.length - .5) * .8 * slot, width: .8 * slot / lines.length,
          y: Math.min(y(value), 98), height: Math.max(100 - y(value), 2),
        })) :
        paths(kind, values.map((value, i) => value == null ? null : [x(i), y(value)]))),
      times.map((_, i) => svg("rect", {class: "hint", x: i * slot, width: slot, height: 100},
        svg("title", {}, hint(i))))),
    el("div", {class: "ticks"}, ticks.map(i => {
      const tick = el("span", {}, hourAndMinute(times[i]));
      tick.style.left = `${i * slot}%`;
      return tick;
    })));
}

const hourAndMinute = date => clock(date).slice(0, 5);

/** Returns the indexes of at most five round times, whose labels fit on a phone. */
function ticksOf(times) {
  const step = [1, 5].find(minutes => times.length <= 5 * minutes) ?? 15;
  return times.flatMap((time, i) => time.getMinutes() % step ? [] : [i]);
}

/** Draws lines through points, with gaps where one is null. Points without neighbours become dots. */
function paths(kind, points) {
  const at = p => p.map(v => v.toFixed(2)).join(" "), alone = i => !points[i - 1] && !points[i + 1];
  return [
    svg("path", {class: kind, d: points.map((p, i) => p && !alone(i) && (points[i - 1] ? "L" : "M") + at(p))
      .filter(Boolean).join("")}),
    svg("path", {class: `${kind} dot`, d:
      points.map((p, i) => p && alone(i) && `M${at(p)}h.01`).filter(Boolean).join("")}),
  ];
}

/** Returns a round number that is at least max, and the distance between two to five marks below it. */
function scale(max) {
  if (!(max > 0)) return {most: 1, step: 1};
  const power = 10 ** Math.floor(Math.log10(max));
  const step = [.2, .5, 1, 2, 5].map(f => f * power).find(step => max / step <= 4) ?? 5 * power;
  return {most: Math.ceil(max / step - 1e-9) * step, step};
}
