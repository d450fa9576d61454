// @ts-check
// Attached model servers: what is loaded where, how fast each server is, and which calls wait.
import {api, color, el, every, ms} from "./lib.js";
import {badge, count, denied, few, memory, stat, swatch} from "./parts.js";
import {patch} from "./patch.js";
import {table} from "./table.js";

export const title = "Models";

const pollInterval = 1000;

/**
 * The response to /v1/llm; docs/reference/openapi.yaml describes its fields.
 * @typedef {{name: string, state: string, memory_mb: number, running: number, tokens_per_s: number,
 *   ejected_for_ms?: number}} Model
 * @typedef {{node: string, zone: string, state: string, url: string, kind?: string, down?: string, memory_mb: number,
 *   memory_basis?: string, memory_used_mb: number, parallel: number, running: number, tokens_per_s: number,
 *   models: Model[]}} Server
 * @typedef {{model: string, waiting: number, longest_wait_ms: number}} Queue
 * @typedef {{servers: Server[], more: number, queues: Queue[], missing: string[]}} View
 */

/**
 * A model on all servers.
 * @typedef {{name: string, copies: {server: Server, model: Model}[], waiting: number, longest: number}} Row
 */

/**
 * @param {HTMLElement} root
 * @returns {() => void} closes the view
 */
export function open(root) {
  const about = el("div"), cards = el("div", {class: "cards servers"});
  const list = table("Models", columns, row => row.name);
  list.element.hidden = true;
  root.append(el("h1", {}, title), about, cards, list.element);
  return every(pollInterval, async () => {
    /** @type {View | null} */
    const view = await api("/llm").catch(error => {
      if (!denied(error)) throw error;
      return null;
    });
    if (!view) {
      patch(about, await callable());
      return;
    }
    const rows = rowsOf(view);
    patch(about, summary(view));
    patch(cards, view.servers.map(card));
    list.element.hidden = !rows.length;
    list.update(rows);
  });
}

/** Lists the models that a tenant can call. */
async function callable() {
  /** @type {{data: {id: string}[]}} */
  const {data} = await api("/models");
  return [
    el("p", {class: "quiet"},
      `You can call ${count(data.length, "model")}. Servers and queues require an operator token.`),
    el("ul", {class: "plain"}, data.map(({id}) => el("li", {}, el("code", {}, id)))),
  ];
}

/** @param {View} view */
function summary({servers, more, queues, missing}) {
  const down = servers.filter(s => s.down || s.state === "lost").length;
  const running = sum(servers.map(s => s.running)), waiting = sum(queues.map(q => q.waiting));
  return [
    missing.length > 0 && el("p", {class: "notice error"},
      `Servers may be missing: no response from ${missing.join(", ")}.`),
    !servers.length ? el("p", {}, "No model server is attached. To attach Ollama or an OpenAI-compatible server: ",
      el("code", {}, "rubato up --attach http://gpu1:11434")) :
      el("p", {}, count(servers.length, "server"), down > 0 && `, ${down} down`, more > 0 && `, ${more} more not listed`,
        `. ${count(running, "call")} running, ${waiting} waiting.`),
  ];
}

/** @param {number[]} numbers */
const sum = numbers => numbers.reduce((a, b) => a + b, 0);

/** @param {Model} model */
const resident = model => model.state !== "available";

/** @type {Record<string, string>} */
const tones = {up: "good", down: "bad", lost: "bad"};

/** @param {Server} server */
function card(server) {
  const {node, zone, state, url, kind, down} = server;
  return el("section", {class: "card", "data-key": `${zone}/${node}`},
    el("h2", {}, node, " ", badge(state, tones[state] ?? "warn")),
    el("p", {class: "quiet"}, [kind, url, `zone ${zone}`].filter(Boolean).join(" · ")),
    down ? el("p", {class: "notice error"}, down) :
      state === "lost" ? el("p", {class: "notice error"}, "Its node sends no heartbeats.") : load(server));
}

/** @param {Server} server */
function load(server) {
  const models = server.models.filter(resident);
  const rate = server.running && !server.tokens_per_s ? null : server.tokens_per_s; // null: not measured yet
  const unknown = server.memory_basis === "unknown";
  const total = unknown ? " in use, total unknown" :
    ` of ${memory(server.memory_mb)}${server.memory_basis ? " (estimated)" : ""}`;
  return [
    el("div", {class: "stats"}, stat(few(rate), "tokens/s"), stat(String(server.running), "calls running"),
      stat(String(server.parallel), "parallelism")),
    el("p", {}, `Memory: ${memory(server.memory_used_mb)}${total}`),
    // The list below says the same as the bar.
    !unknown && el("div", {class: "meter models", "aria-hidden": "true"}, models.map(model => {
      const part = el("i", {class: model.state, title: model.name});
      part.style.width = `${100 * model.memory_mb / Math.max(server.memory_mb, server.memory_used_mb, 1)}%`;
      part.style.backgroundColor = color(model.name);
      return part;
    })),
    !models.length && el("p", {class: "quiet"}, server.models.length ? "No model is loaded." : "It lists no model."),
    el("ul", {class: "plain"}, models.map(model => el("li", {"data-key": model.name},
      swatch(model.name), model.name, " ", model.state === "loading" && [badge("loading", "warn"), " "],
      el("span", {class: "quiet"}, [memory(model.memory_mb), model.running && count(model.running, "call"),
        model.tokens_per_s && `${few(model.tokens_per_s)} tokens/s per call`].filter(Boolean).join(" · "))))),
  ];
}

/**
 * Returns the models by name, with those that no server lists any more but for which calls wait.
 * @param {View} view
 * @returns {Row[]}
 */
function rowsOf({servers, queues}) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  /** @param {string} name */
  const rowOf = name => {
    const row = rows.get(name) ?? {name, copies: [], waiting: 0, longest: 0};
    rows.set(name, row);
    return row;
  };
  for (const server of servers) for (const model of server.models) rowOf(model.name).copies.push({server, model});
  for (const queue of queues) {
    const row = rowOf(queue.model);
    row.waiting += queue.waiting;
    row.longest = Math.max(row.longest, queue.longest_wait_ms);
  }
  return [...rows.values()].sort((a, b) => a.name.localeCompare(b.name));
}

/** @param {Model} model */
const remark = model => model.ejected_for_ms ? " (ejected)" : model.state === "loading" ? " (loading)" : "";

/** @param {Row} row @param {boolean} loaded selects the servers that have loaded it or are loading it, or the others */
const where = (row, loaded) => row.copies.filter(({model}) => resident(model) === loaded)
  .map(({server, model}) => server.node + remark(model)).join(", ") || "–";

/** @param {Row} row */
const size = row => Math.max(0, ...row.copies.map(({model}) => model.memory_mb));

/** @type {import("./table.js").Column[]} */
const columns = [
  {name: "Model", value: row => row.name, show: row => [swatch(row.name), row.name]},
  {name: "Running", num: true, value: (/** @type {Row} */ row) => sum(row.copies.map(({model}) => model.running))},
  {name: "Waiting", num: true, value: row => row.waiting, show: row => row.waiting ? badge(row.waiting, "warn") : 0},
  {name: "Longest wait", num: true, value: row => row.longest, show: row => row.waiting ? ms(row.longest) : "–"},
  {name: "Memory", num: true, value: size, show: row => row.copies.length ? memory(size(row)) : "–"},
  {name: "Loaded on", wrap: true, value: row => where(row, true)},
  {name: "Available on", wrap: true, value: row => where(row, false), title: "Further servers that can load it"},
];
