// @ts-check
// One node: its state, capacity, sandboxes, cache and recent calls.
import {callList} from "./call-list.js";
import {api, bytes, el, link, query} from "./lib.js";
import {cpu, cpuMeter, drain, hostCPU, state, taken} from "./nodes.js";
import {card, closer, facts, live} from "./panel.js";
import {count, denied, few, functionLink, memory, meter, partOfSlot, percent} from "./parts.js";
import {table} from "./table.js";

export const title = "Node";

/** @param {HTMLElement} root @param {{name?: string, zone?: string}} parameters */
export function open(root, {name = "", zone}) {
  /** @type {import("./panel.js").Stops} */
  const stops = [];
  const boxes = table("Sandboxes", columns, box => box.function);
  const none = el("p", {class: "quiet"});
  const rest = el("div", {hidden: true},
    card("Sandboxes", none, boxes.element),
    card(["Recent calls ", el("a", {href: link("calls", {node: name, zone}), class: "more"}, "All")],
      callList(stops, () => ({node: name, zone, limit: 20}), ["Node"]).element));
  root.append(el("p", {}, el("a", {href: link("nodes")}, "All nodes")), el("h1", {}, name),
    live(stops, 2000, async () => {
      const node = await read(name, zone);
      const warm = (node.sandboxes ?? []).filter((/** @type {any} */ box) => box.idle + box.busy > 0);
      rest.hidden = false;
      none.textContent = `None. ${whyNoSandbox(node)}`;
      none.hidden = warm.length > 0;
      boxes.element.hidden = !warm.length;
      boxes.update(warm);
      return describe(node);
    }).element, rest);
  return closer(stops);
}

/** @param {string} name @param {string} [zone] */
async function read(name, zone) {
  try {
    return await api(`/nodes/${encodeURIComponent(name)}${query({zone})}`);
  } catch (/** @type {any} */ error) {
    if (denied(error)) throw new Error("Viewing nodes requires an operator token.");
    throw error;
  }
}

/** @param {any} node as in /v1/nodes */
function describe(node) {
  const labels = node.labels ?? {};
  const fetched = (node.sandboxes ?? []).length;
  return [
    el("div", {class: "row"}, el("span", {}, state(node)), drain(node)),
    node.slower > 0 && el("p", {class: "notice warn"}, `Calls take ${node.slower} times as long here as on ` +
      "comparable nodes, so the scheduler prefers others. Check the machine for other load, a slow disk or thermal " +
      "throttling."),
    el("div", {class: "cards"},
      card("Capacity", el("div", {class: "room"},
        el("span", {}, "Slots"), meter(taken(node), node.slots),
        el("span", {title: partOfSlot},
          `${few(taken(node))} of ${node.slots} in use, ${count(node.running, "call")} running`),
        !node.server && [el("span", {}, "Host CPU"), cpuMeter(node), el("span", {title: hostCPU}, describeCPU(node))],
        el("span", {}, "Memory"), meter(node.mem_used_mb, node.mem_mb),
        el("span", {}, `${memory(node.mem_used_mb)} of ${memory(node.mem_mb)} used`))),
      !node.server && card("Cache", el("div", {class: "room"},
        el("span", {}, "Disk"), meter(node.object_bytes, node.cache_max_bytes ?? 0),
        el("span", {}, bytes(node.object_bytes), node.cache_max_bytes > 0 && ` of ${bytes(node.cache_max_bytes)}`)),
      el("p", {class: "quiet"}, `${count(node.objects, "object")}, and the code of ${count(fetched, "function")}.`)),
      card("Machine", facts([
        ["Zone", el("a", {href: link("nodes", {zone: node.zone})}, node.zone)],
        ["Class", node.class], ["Architecture", labels.arch], ["Accelerator", labels.accelerator],
        ["Tags", labels.tags?.join(", ")], ["Link", node.link_mbps > 0 && `${node.link_mbps} Mbit/s`],
        ["Download speed", node.measured_mbps > 0 && `${node.measured_mbps} Mbit/s`],
        ["S3 stores", node.s3_stores?.map((/** @type {any} */ store) => store.name).join(", ")],
      ]))),
  ];
}

/** @param {any} node */
function describeCPU(node) {
  if (!cpu(node)) return "not reported";
  return [`${percent(cpu(node))} busy`, node.cpu_pressure > 0 && `, ${percent(node.cpu_pressure)} pressure`];
}

/** @param {any} node */
function whyNoSandbox(node) {
  if (!node.live) return "The node sends no heartbeats.";
  if (node.draining) return "The node is drained, so it gets no calls.";
  return node.server ? "No model is loaded. A call loads one." : "A call starts one, and idle ones expire.";
}

/** A sandbox's key is "tenant/name@version". @param {any} box */
const idOf = box => box.function.split("@")[0];

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Function", value: idOf, show: box => box.function.includes("@") ? functionLink(idOf(box)) : box.function},
  {name: "Busy", value: box => box.busy, num: true},
  {name: "Idle", value: box => box.idle, num: true},
  {name: "Memory", value: box => box.memory_mb, num: true, title: "What the scheduler counts for one sandbox",
    show: box => memory(box.memory_mb)},
];
