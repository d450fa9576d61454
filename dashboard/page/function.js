// One function: its last hour, what it uses, its routes, versions and output, and a form that calls it. Without a name,
// a list.
import {api, bytes, el, every, link, ms} from "./lib.js";
import {badge, change, confirmed, count, denied, functionLink, memory, short, swatch} from "./parts.js";
import {s3Reads} from "./call-data.js";
import {callForm} from "./callform.js";
import {hours} from "./hour.js";
import {patch} from "./patch.js";
import {routes} from "./routes.js";
import {table} from "./table.js";

export const title = "Functions";

const soon = 5000, later = 10_000;

/**
 * @param {HTMLElement} root
 * @param {{name?: string}} parameters name: "NAME", or "TENANT/NAME"
 * @returns {() => void} closes the view
 */
export function open(root, {name}) {
  const stops = [];
  if (name) one(root, name, stops);
  else list(root, stops);
  return () => stops.splice(0).forEach(stop => stop());
}

/** Lists the functions of all tenants for operators, else the caller's. */
const all = () => api("/functions?all=1").catch(error => {
  if (denied(error)) return api("/functions");
  throw error;
});

const idOf = f => `${f.tenant}/${f.name}`;

/** The canonical name of a function's model, as other views have it; undefined for other functions. */
const modelOf = f => f.model?.toLowerCase().replace(/:latest$/, "");

function list(root, stops) {
  const none = el("p");
  const functions = table("Functions", columns, idOf);
  root.append(el("h1", {}, title), none, functions.element);
  stops.push(every(soon, async () => {
    const found = await all();
    functions.element.hidden = !found.length;
    patch(none, !found.length && ["No functions yet. Deploy an example: ",
      el("code", {}, "rubato deploy --example upper")]);
    functions.update(found);
  }));
}

const time = x => x ? ms(x) : el("span", {class: "quiet"}, "–");

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Function", value: f => modelOf(f) ?? idOf(f), show: f => functionLink(idOf(f), modelOf(f))},
  {name: "Version", value: f => f.version, num: true},
  {name: "Runtime", value: kind},
  {name: "Memory", value: f => f.memory_mb, num: true, show: f => memory(f.memory_mb)},
  {name: "Timeout", value: f => f.timeout_ms, num: true, show: f => time(f.timeout_ms)},
  {name: "Deadline", value: f => f.objective_deadline_ms, num: true, show: f => time(f.objective_deadline_ms),
    title: "Latency objective of each call"},
  {name: "Description", value: f => f.description ?? "", wrap: true},
];

function kind(f) {
  return f.interpreter || (f.runtime === "wasm" ? "WebAssembly" : f.runtime);
}

async function one(root, id, stops) {
  const [name, tenant] = id.split("/").reverse();
  const headers = tenant ? {"X-Tenant": tenant} : {}; // a gateway with tokens ignores it
  const path = "/functions/" + encodeURIComponent(name);
  const about = el("div"), parts = el("div"), heading = el("h1", {}, swatch(id), short(id));
  root.append(el("p", {}, el("a", {href: link("function")}, "All functions")), heading, about, parts);

  const close = new AbortController();
  stops.push(() => close.abort());
  stops.push(every(later, async () => {
    const f = (await all()).find(f => f.name === name && (!tenant || f.tenant === tenant));
    if (close.signal.aborted) return;
    patch(about, f ? facts(f) :
      el("p", {class: "notice error"}, "Function not found. It may have been deleted."));
    if (!f || parts.hasChildNodes()) return;
    const seen = await api(path, {headers}).catch(() => null);
    if (close.signal.aborted || parts.hasChildNodes()) return;
    const own = seen?.tenant === f.tenant;
    parts.append(hours(own ? name : `${name}.${f.tenant}`, headers, stops));
    if (f.model) { // its servers have its logs, and only OpenAI's API calls it
      patch(heading, swatch(modelOf(f)), modelOf(f));
      return;
    }
    if (!own) {
      parts.append(el("p", {class: "notice info"},
        `Details and test calls require a token of tenant ${f.tenant}.`));
      return;
    }
    parts.append(
      el("div", {class: "cards"},
        callForm(path, headers, close.signal),
        part("Resource usage", later, () => use(path, headers, f.memory_mb))),
      part("Routes", later, () => routes(path, headers)),
      part("Versions", later, again => versions(path, headers, again)),
      part("Recent logs", soon, () => logs(path, headers)));
  }));

  /** Makes a card that shows what read returns, or why that is not known. */
  function part(heading, pause, read) {
    const body = el("div");
    const look = async () => patch(body, await read(look).catch(error =>
      el("p", {class: "quiet"}, `Unavailable: ${error.message}`)));
    stops.push(every(pause, look));
    return el("section", {class: "card"}, el("h2", {}, heading), body);
  }
}

function facts(f) {
  if (f.model) {
    return el("p", {class: "quiet"}, `Model of attached servers · function ${f.name} · a cold start is a load · `,
      el("a", {href: link("llm")}, "Where it is loaded"));
  }
  return el("p", {class: "quiet"}, [`Version ${f.version}`, kind(f), `${memory(f.memory_mb)} of memory`,
    `timeout ${ms(f.timeout_ms)}`, f.objective_deadline_ms > 0 && `deadline ${ms(f.objective_deadline_ms)}`,
    f.sites && `pinned to ${f.sites.join(", ")}`, f.affinity_from && `affinity key from ${f.affinity_from}`,
    f.single_server && "single server", f.no_sketch && "request sketches off", f.s3 && `S3 store ${f.s3}`,
    f.description].filter(Boolean).join(" · "));
}

async function use(path, headers, declared) {
  const got = await api(path + "/use", {headers});
  if (!got.peak_mb) return el("p", {class: "quiet"}, "No measurements yet.");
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

async function versions(path, headers, again) {
  const known = await api(path + "/versions", {headers});
  const newest = known.at(-1);
  return el("ul", {class: "plain versions"}, known.toReversed().map(f => el("li", {"data-key": f.version, class: "row"},
    el("b", {}, `Version ${f.version}`), f === newest && badge("latest", "good"), f.published && badge("published"),
    el("span", {class: "quiet"}, `${kind(f)}, ${memory(f.memory_mb)}, artifact `,
      el("code", {}, f.artifact.slice(0, 12))),
    f !== newest && el("button", {type: "button", onclick: () => rollBack(path, headers, f, again)},
      `Roll back to version ${f.version}`))));
}

/** Deploys an earlier version again, as a new one. */
async function rollBack(path, headers, f, again) {
  if (!await confirmed(`Roll back to version ${f.version}?`, `This redeploys the code and settings of version ` +
    `${f.version} as a new version. Running calls complete on the version that they started with. ` +
    "You can return to the current version in the same way.", "Roll back")) return;
  const {name, tenant, version, artifact_bytes, mode, published, url, ...settings} = f; // the gateway sets these
  await change(`Cannot roll back ${name}`, path, {method: "PUT", headers, body: settings});
  await again();
}

async function logs(path, headers) {
  const lines = await api(path + "/logs?last=20", {headers});
  if (!lines?.length) return el("p", {class: "quiet"}, "No logs from recent calls.");
  return el("ol", {class: "plain logs"}, lines.toReversed().map(line =>
    el("li", {"data-key": `${line.id} ${line.unix_ms}`},
    el("span", {class: "quiet"}, `${new Date(line.unix_ms).toLocaleTimeString()} on ${line.node} `,
      line.id && el("a", {href: link("call", {id: line.id})}, "View call")),
    el("pre", {}, line.text.trimEnd()))));
}
