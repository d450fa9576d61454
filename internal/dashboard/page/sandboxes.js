// @ts-check
// The sandboxes of one function in all zones.
import {api, el, link, ms} from "./lib.js";
import {badge} from "./parts.js";
import {fixedTable} from "./table.js";

/**
 * Reads the sandboxes, and returns the content of their card.
 * @param {string} name of the function as the route has it @param {object} headers
 */
export async function sandboxes(name, headers) {
  /** @type {{sandboxes: object[], truncated: boolean, missing: string[]} | null} */
  const got = await api(`/functions/${encodeURIComponent(name)}/sandboxes`, {headers}).catch(error => {
    if (error.code === "not_found") return null;
    throw error;
  });
  if (!got) {
    return el("p", {class: "quiet"}, "Unavailable: the function was deleted.");
  }
  const list = fixedTable("Sandboxes", columns, box => `${box.zone}/${box.node}`, got.sandboxes);
  list.classList.add("sandboxes");
  return [
    got.sandboxes.length > 0 ? list :
      !got.missing.length && el("p", {class: "quiet"}, "None. A call starts one, and idle ones expire."),
    got.truncated && el("p", {class: "quiet"}, "There are more than can be listed."),
    got.missing.length > 0 &&
      el("p", {class: "quiet"}, `Not included (no response): ${got.missing.join(", ")}.`),
  ];
}

/** @type {Object<string, string>} */
const tones = {busy: "info", draining: "warn"};

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Node", value: box => box.node,
    show: box => el("a", {href: link("node", {name: box.node, zone: box.zone}), title: `Zone ${box.zone}`}, box.node)},
  {name: "State", value: box => box.state, show: box => badge(box.state, tones[box.state])},
  {name: "Version", value: box => box.version, num: true},
  {name: "Running", value: box => box.running, num: true, title: "Calls in progress"},
  {name: "Age", value: box => ms(box.age_ms), num: true},
  {name: "Idle for", value: box => ms(box.state === "idle" ? box.idle_ms : null), num: true},
];
