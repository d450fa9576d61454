// @ts-check
// The deployments that charts mark.
import {el, link, svg, time} from "./lib.js";
import {short} from "./parts.js";

/** @typedef {{at: number, name: string, id?: string}} Deployment at is in Unix ms; id is a function to link to */

/** How many deployments a text names, the last ones. */
export const mostNamed = 5;

/**
 * Collects deployments. The catalog keeps few versions, so those that the view has seen stay.
 * @param {boolean} ofOneFunction leaves the function's name out
 * @param {() => void} changed is called after a new one was added
 */
export function deploymentLog(ofOneFunction, changed) {
  /** @type {Map<string, Deployment>} */
  const known = new Map();
  return {
    /** @param {any[]} versions as in /v1/functions */
    add(versions) {
      const before = known.size;
      for (const {tenant, name, version, modified_ms: at, model} of versions) {
        const id = `${tenant}/${name}`;
        if (!at || model) continue; // a model's date is that of its discovery
        known.set(`${id}@${version}`, ofOneFunction ? {at, name: `version ${version}`} :
          {at, id, name: `${short(id)} version ${version}`});
      }
      if (known.size > before) changed();
    },
    /** Returns those from a time on, oldest first. @param {number} from in Unix ms */
    since: from => [...known.values()].filter(d => d.at >= from).sort((a, b) => a.at - b.at),
  };
}

/** @typedef {ReturnType<typeof deploymentLog>} DeploymentLog */

/** Names the marks of the charts above it. @param {Deployment[]} all @param {number} minutes */
export const deploymentLegend = (all, minutes) => all.length > 0 && el("p", {class: "legend"},
  svg("svg", {viewBox: "0 0 20 8", "aria-hidden": "true"}, svg("path", {class: "deployment", d: "M10 1v6"})),
  "Deployed: ", all.length > mostNamed && `${all.length - mostNamed} earlier, `,
  all.slice(-mostNamed).map((d, i) => [i > 0 && ", ",
    d.id ? el("a", {href: link("function", {name: d.id, minutes})}, d.name) : d.name, ` at ${time(d.at)}`]), ".");
