// The nodes of all zones and who leads them: states, slots, CPU, memory, and nodes that are slower than others.
import {api, bytes, el, every, link, ms, query, remember, time} from "./lib.js";
import {leaders} from "./leaders.js";
import {modes} from "./modes.js";
import {
  allZones, badge, change, confirmed, count, denied, few, memory, meter, mostZones, partOfSlot, percent,
} from "./parts.js";
import {patch} from "./patch.js";
import {table} from "./table.js";
import {zoneTable} from "./zone-table.js";

export const title = "Nodes";

const pause = 2000;

/** With more nodes than this, only unusual ones are listed until somebody asks for all. */
const many = 50;

/** How many rows are shown, since thousands block the page for seconds. The search finds the others. */
const mostRows = 200;

/**
 * @param {HTMLElement} root
 * @param {{zone?: string, all?: string, search?: string}} parameters zone: only its nodes; all: also healthy ones, if
 *   there are many; search: a part of their names
 * @returns {() => void} closes the view
 */
export function open(root, {zone: only, all, search = ""}) {
  const about = el("div", {}, el("p", {class: "quiet"}, "Loading …"));
  const cards = el("div", {class: "cards"}), rest = el("div"), fleet = zoneTable();
  const list = table("Nodes", columns, node => `${node.zone}/${node.name}`, {href: nodeLink, most: mostRows});
  const filters = el("div", {class: "filters", hidden: true}, el("label", {}, "Search",
    el("input", {type: "search", name: "search", value: search, oninput: ({target}) => {
      search = target.value.trim();
      remember({search});
      draw();
    }})));
  list.element.hidden = true;
  root.append(only ? el("p", {}, el("a", {href: link("nodes")}, "All nodes"), " · ",
    el("a", {href: link("timeline", {zone: only})}, "Timeline")) : "",
    el("h1", {}, only ? `Nodes in ${only}` : title), about, filters, list.element, rest, cards, fleet.element);
  let closed = false, nodes = [], missing = [], note = "";

  const stop = every(pause, async () => {
    const found = await allZones().catch(error => {
      if (!nodes.length) patch(about); // the top of the page has the error
      throw error;
    });
    const zones = found.zones.filter(zone => !only || zone.name === only);
    fleet.update(zones.length > mostZones ? zones : []);
    if (zones.length > mostZones) {
      list.element.hidden = true;
      filters.hidden = true;
      patch(cards);
      patch(about, el("p", {}, "Choose a zone to see its nodes."));
      return;
    }
    if (only && !zones.length) zones.push({name: only, state: ""});
    const looks = await Promise.all(zones.map(look));
    for (const {name, view} of looks) if (view) led.set(name, view.leader);
    nodes = looks.flatMap(look => look.nodes ?? []);
    missing = looks.filter(look => look.error);
    note = found.note;
    if (closed) return;
    patch(cards, looks.map(card));
    draw();
  });

  function draw() {
    const odd = nodes.filter(unusual), cut = nodes.length > many && !all && !search;
    const rows = [...odd, ...cut ? [] : nodes.filter(node => !unusual(node))].filter(({name}) => name.includes(search));
    patch(about,
      note && el("p", {class: "quiet"}, note),
      missing.map(({name, error}) => el("p", {class: "notice error"}, name && `Zone ${name}: `, error)),
      !nodes.length && !missing.length && el("p", {}, "No node has reported to the leader. Start ",
        el("code", {}, "rubato node"), ", or check its zone and its connection to NATS."),
      nodes.length > 0 && el("p", {}, count(nodes.length, "node"), ", ",
        odd.length ? `${odd.length} slow or not live.` : "all healthy.",
        rows.length > mostRows && ` The table has the first ${mostRows}.`));
    filters.hidden = nodes.length <= many && !search;
    list.element.hidden = !nodes.length || cut && !odd.length;
    list.update(rows);
    patch(rest, nodes.length > many && !search && el("button", {type: "button", onclick: () => {
      all = all ? "" : "1";
      remember({all});
      draw();
    }}, all ? "Hide healthy nodes" : "Show healthy nodes"));
  }

  return () => {
    closed = true;
    stop();
  };
}

/** Asks a zone for its leader and its nodes. */
async function look({name, state}) {
  const [view, nodes] = await Promise.allSettled(
    [api("/zone" + query({zone: name})), api("/nodes" + query({zone: name, sandboxes: "0"}))]);
  const failed = [view, nodes].find(x => x.status === "rejected")?.reason;
  const error = failed && (denied(failed) ? "Viewing nodes requires an operator token." : failed.message);
  return {name, state, view: view.value, nodes: nodes.value, error};
}

/** Who led each zone when it last answered. */
const led = new Map();

function card({name, state, view, nodes}) {
  if (!view && !name) return null;
  return el("section", {class: "card", "data-key": name},
    el("h2", {}, el("a", {href: link("nodes", {zone: name})}, name || view.zone), " ",
      state && badge(state, state === "live" ? "good" : "bad")),
    !view && el("p", {}, badge("no leader", "bad"), led.has(name) && ` Last leader: ${led.get(name)}.`),
    view && [
      el("p", {class: "quiet"}, `${count(nodes?.length ?? 0, "node")}, ` +
        `${few(view.used?.slots_taken ?? view.load.Busy)} of ${count(view.load.Slots, "slot")} in use`),
      modes(view), leaders(view),
    ]);
}

const stateOf = node => node.state === "live" && node.server?.down ? "down" : node.state;
const unusual = node => stateOf(node) !== "live" || node.slower > 0 || Boolean(node.failing);
const tones = {live: "good", lost: "bad", down: "bad", quarantined: "bad"};
const warm = node => node.idle_sandboxes ?? (node.sandboxes ?? [])
  .reduce((n, box) => n + (node.server ? Math.min(box.idle + box.busy, 1) : box.idle), 0); // a model has one sandbox
const nodeLink = ({name, zone}) => link("node", {name, zone});
export const taken = node => node.slots_taken ?? node.running;

/** The share of its host's cores that is busy, or 0 if that is not known. */
export const cpu = node => node.live && node.cpu_used || 0;
export const cpuMeter = node => meter(cpu(node), 1, cpu(node) >= .9 ? "warn" : "");
export const hostCPU = "All processes of the node's host in the last seconds, as a share of its cores.";

export function state(node) {
  const name = stateOf(node);
  return [badge(name, tones[name] ?? "warn"), !node.live && ` since ${time(Date.now() - node.seen_ms_ago)}`,
    node.server && [" ", el("a", {href: link("llm")}, "model server")],
    name === "kept" && ` for call ${node.kept_for}`,
    node.failing && [" ", badge("failing", "bad"), ` ${node.failing.functions.join(", ")}`],
    node.slower > 0 && [" ", badge("slow", "warn"), ` ${node.slower} × execution time, for ${ms(node.slow_for_ms)}`]];
}

/** A button that takes a node out of service, or back into it. */
export function drain(node) {
  if (!node.live) return "";
  const undo = node.draining;
  return el("button", {type: "button", "data-key": String(undo), onclick: () => ask(node, undo)},
    undo ? "Undo drain" : "Drain");
}

/** Says where new calls go after the drain of a node. */
async function afterDrain({name, zone, server}) {
  const nodes = await api("/nodes" + query({zone, sandboxes: "0"})).catch(() => null);
  const replaces = other => other.name !== name && other.live && !other.draining && !other.server === !server;
  if (!nodes) return "new calls go to other nodes, if there are any.";
  if (nodes.some(replaces)) return "new calls go to other nodes.";
  return el("b", {}, `new calls will fail unless another zone takes them: no other node in ${zone} is in service.`);
}

async function ask(node, undo) {
  const {name, zone} = node, view = location.hash;
  const effect = !undo && await afterDrain(node);
  if (view !== location.hash || document.querySelector("dialog")) return;
  const sure = undo ?
    confirmed(`Return ${name} to service?`, "It accepts new calls again immediately.", "Undo drain") :
    confirmed(`Drain ${name}?`, ["Running calls complete, and ", effect, " Its warm sandboxes eventually expire. " +
      "The node stays drained, even across restarts, until you undo the drain."], "Drain");
  if (!await sure) return;
  await change(`Cannot update ${name}`, `/nodes/${encodeURIComponent(name)}/drain?zone=${encodeURIComponent(zone)}`,
    {method: undo ? "DELETE" : "PUT"});
}

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Node", value: node => node.name, show: node => el("a", {href: nodeLink(node)}, node.name)},
  {name: "Zone", value: node => node.zone},
  {name: "State", value: stateOf, show: state},
  {name: "Running", value: node => node.running, num: true, title: "Running calls"},
  {name: "Slots in use", value: node => taken(node) / (node.slots || 1), num: true, title: partOfSlot, show: node =>
    [`${few(taken(node))} of ${node.slots}`, meter(taken(node), node.slots)]},
  {name: "Host CPU", value: cpu, num: true, title: hostCPU, show: node =>
    cpu(node) ? [percent(cpu(node)), cpuMeter(node)] : "–"},
  {name: "Memory used", value: node => node.mem_used_mb, num: true, show: node =>
    [`${memory(node.mem_used_mb)} of ${memory(node.mem_mb)}`, meter(node.mem_used_mb, node.mem_mb)]},
  {name: "Reserved", value: node => node.promised_mb ?? 0, num: true,
    show: node => node.server ? "–" : memory(node.promised_mb ?? 0), title: "Declared memory of running calls"},
  {name: "Warm sandboxes", value: warm, num: true},
  {name: "Cached objects", value: node => node.object_bytes, num: true,
    show: node => node.server ? "–" : bytes(node.object_bytes)},
  {name: "Actions", value: node => String(node.draining), show: drain},
];
