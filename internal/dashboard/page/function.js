// One function: its settings, rates, errors, sandboxes, routes, schedules, sources, versions and output, and a form
// that calls it. Without a name, a list.
import {api, bytes, dateAndTime, el, link, query, time} from "./lib.js";
import {badge, change, confirmed, count, memory, short, swatch} from "./parts.js";
import {failuresLink, minutesOf, rangePicker, readActivity, totalsAndCharts} from "./activity.js";
import {s3Reads} from "./call-data.js";
import {callList, tenantHeader} from "./call-list.js";
import {deploymentLog} from "./deployments.js";
import {schedules, settings, starts} from "./function-facts.js";
import {findFunctions, functionList, kind} from "./function-list.js";
import {functionZones} from "./function-zones.js";
import {hours} from "./hour.js";
import {card, closer, live, titleBar} from "./panel.js";
import {patch} from "./patch.js";
import {requestForm} from "./request-form.js";
import {routes} from "./routes.js";
import {sandboxes} from "./sandboxes.js";
import {sourcesOf} from "./sources.js";
import {versionErrors} from "./version-errors.js";

export const title = "Functions";

const soon = 5000, later = 10_000;

/**
 * @param {HTMLElement} root
 * @param {{name?: string, minutes?: string, app?: string, search?: string, after?: string}} parameters name: "NAME", or
 *   "TENANT/NAME"
 * @returns {() => void} closes the view
 */
export function open(root, parameters) {
  const stops = [];
  if (parameters.name) one(root, parameters.name, minutesOf(parameters), stops);
  else functionList(root, minutesOf(parameters), stops, parameters);
  return closer(stops);
}

function one(root, id, minutes, stops) {
  const [name, tenant] = id.split("/").reverse();
  const headers = tenantHeader(tenant), path = "/functions/" + encodeURIComponent(name);
  const parts = el("div"), heading = el("span", {}, swatch(id), short(id));
  const close = new AbortController();
  stops.push(() => close.abort());
  let redraw = () => {};
  /** @type {import("./function-facts.js").Label[] | undefined} */
  let labels;
  const deployments = deploymentLog(true, () => redraw());
  const about = live(stops, later, async () => {
    labels ??= await api("/setting-labels");
    const [f] = await findFunctions(1, {function: [id]});
    if (!f) return el("p", {class: "notice error"}, "Function not found. It may have been deleted.");
    deployments.add([f]);
    const own = parts.hasChildNodes() || (await api(path, {headers}).catch(() => null))?.tenant === f.tenant;
    if (!close.signal.aborted && !parts.hasChildNodes()) {
      patch(heading, swatch(f.model ?? id), f.label);
      parts.append(...cards(f, own));
    }
    return settings(f, labels ?? []);
  });
  root.append(el("p", {}, el("a", {href: link("function")}, "All functions")),
    titleBar(heading, rangePicker("function", minutes)), about.element, parts);

  function cards(f, own) {
    const scope = {minutes, function: f.id};
    const part = (heading, pause, read) => card(heading, live(stops, pause, read).element);
    const qualified = own ? name : `${name}.${f.tenant}`;
    const hour = hours(qualified, headers, stops, deployments), prediction = hour.element;
    const byVersion = el("div", {}, el("p", {class: "quiet"}, "No statistics yet.")); // totals shows why
    const totals = live(stops, soon, async () => {
      const [a, aliases] = await Promise.all([readActivity("", scope),
        own && !f.model ? api(`${path}/aliases`, {headers}).catch(() => []) : []]); // the counts are useful without
      patch(byVersion, versionErrors(a, aliases));
      return totalsAndCharts(a, scope, deployments);
    });
    redraw = () => {
      if (close.signal.aborted) return;
      totals.reload();
      hour.draw();
    };
    const common = [
      el("section", {class: "card"}, totals.element),
      ...f.model ? [] : [el("div", {class: "cards halves"},
        card("Errors by version", byVersion), part("Sandboxes", soon, () => sandboxes(qualified, headers)))],
      card(["Recent errors ", el("a", {href: failuresLink(scope), class: "more"}, "All errors"), " ",
        el("a", {href: link("calls", scope), class: "more"}, "All calls")],
      callList(stops, () => ({...scope, status: "failed,rejected", limit: 5}), ["Function"]).element),
    ];
    if (f.model) return [...common, prediction]; // its servers have its logs, and only OpenAI's API calls it
    if (!own) {
      return [...common, prediction,
        el("p", {class: "notice info"}, `Details and test calls require a token of tenant ${f.tenant}.`)];
    }
    return [...common, part("Routes", later, () => routes(path, headers)), el("div", {class: "cards halves"},
      requestForm(f, headers, close.signal),
      part("Zones", later, () => functionZones(path, headers)),
      part("Schedules", later, () => schedules(name, headers)),
      part("Sources", later, () => sourcesOf(name, headers)),
      part("Resource usage", later, () => use(path, headers, f.memory_mb)),
      part("Cold starts", later, () => starts(path, headers)),
      prediction,
      part("Versions", later, again => versions(path, headers, deployments, again))),
    part("Recent logs", soon, () => logs(name, headers))];
  }
}

async function use(path, headers, declared) {
  const got = await api(path + "/use", {headers});
  if (!got.peak_mb) return el("p", {class: "quiet"}, "No measurements yet: no call of this version has run.");
  return [
    el("p", {}, `Peak memory: ${memory(got.peak_mb)} of ${memory(declared)} declared. ` +
      `Idle sandbox: ${memory(got.held_mb)}.`),
    got.core_permille > 0 && el("p", {}, `CPU per call: ${got.core_permille / 10} % of a core.`),
    got.s3 && el("p", {}, `S3 ${s3Reads(got.s3, bytes)}.`),
    got.advised_mb > 0 && el("p", {class: "notice info"}, `Recommended memory: ${memory(got.advised_mb)}. `,
      el("code", {}, `rubato deploy --memory ${got.advised_mb}`)),
    el("p", {class: "quiet"}, `Based on ${count(got.calls, "call")}.`,
      got.silent_zones && ` No response from ${got.silent_zones.join(", ")}: calls there may use more.`),
  ];
}

async function versions(path, headers, deployments, again) {
  const known = await api(path + "/versions", {headers});
  deployments.add(known);
  const newest = known.at(-1);
  return el("ul", {class: "plain versions"}, known.toReversed().map(f => el("li", {"data-key": f.version, class: "row"},
    el("b", {}, `Version ${f.version}`), f === newest && badge("latest", "good"), f.published && badge("published"),
    f.modified_ms ? el("span", {}, dateAndTime(f.modified_ms)) : el("span", {class: "quiet"}, "date not recorded"),
    el("span", {class: "quiet"}, `${kind(f)}, ${memory(f.memory_mb)}, artifact `,
      el("code", {}, f.artifact.slice(0, 12))),
    f !== newest && el("button",
      {type: "button", onclick: () => rollBack(path, headers, f, newest, again)},
      `Roll back to version ${f.version}`))));
}

/** Deploys an earlier version again, as a new one. */
async function rollBack(path, headers, earlier, newest, again) {
  const f = {...earlier, app: newest.app};
  const staysClosed = f.http?.public && !newest.http?.public;
  if (staysClosed) f.http = {...f.http, public: false};
  if (!await confirmed(`Roll back to version ${f.version}?`, `This redeploys the code and settings of version ` +
    `${f.version} as a new version. Running calls complete on the version that they started with. ` +
    (staysClosed ? "That version was public, but callers will still need a token. " : "") +
    "You can return to the current version in the same way.", "Roll back")) return;
  const {name, tenant, version, artifact_bytes, mode, published, url, ...settings} = f; // the gateway sets these
  await change(`Cannot roll back ${name}`, path, {method: "PUT", headers, body: settings});
  await again();
}

async function logs(name, headers) {
  const {lines} = await api("/logs" + query({function: name, last: 20}), {headers});
  if (!lines?.length) {
    return el("p", {class: "quiet"}, "No logs: no recent call has printed anything, or its node has restarted.");
  }
  return el("ol", {class: "plain logs"}, lines.toReversed().map(line =>
    el("li", {"data-key": `${line.id} ${line.unix_ms}`},
    el("span", {class: "quiet"}, `${time(line.unix_ms)} on ${line.node} ${line.running ? "(running) " : ""}`,
      line.id && el("a", {href: link("call", {id: line.id})}, "View call")),
    el("pre", {}, line.text.trimEnd()))));
}
