// What the time line knows: the calls of each zone, merged from one answer after the other. Times are ms since 1970, by
// the clocks of the schedulers.

/**
 * @typedef {object} Call
 * @property {string} id
 * @property {string} function with its tenant, or the name of a model
 * @property {string} [model] the function of that model, with its tenant
 * @property {string} zone whose answer it is from
 * @property {"waiting" | "running" | "ended"} state
 * @property {number} arrived
 * @property {number} [started] when it got a slot, or went to another zone
 * @property {number} [ended]
 * @property {number} seen time of the last answer with it
 * @property {string} [node]
 * @property {string} [start] warm, prepared or cold
 * @property {boolean} delayed it waited for a better node
 * @property {boolean} [express] it ran beside longer calls, which held all slots
 * @property {string} [forwarded] the zone that it went to
 * @property {string} [from] the zone that it came from
 * @property {number} starting ms that it fetched its data and started its sandbox
 * @property {string} [code] "ok" or an error's
 * @property {string} [message]
 * @property {number} [status] of a web server's response
 * @property {boolean} late
 * @property {boolean} async
 */

/** How much is kept: older calls are forgotten, and the oldest ones if there are too many. */
export const keepMs = 5 * 60_000;
const keepCalls = 10_000;

/**
 * One zone, before its first answer.
 * @param {string} name "" for the zone of the cluster's first gateway
 */
export function newZone(name) {
  return {
    name, title: name, ring: "", next: 0, now: 0, missing: 0, trouble: "", asking: false,
    queues: false, // whether calls have waited for any slot
    /** @type {Map<string, Call>} */ calls: new Map(),
    /** @type {{at: number, text: string}[]} */ events: [],
    nodes: [],
  };
}

/**
 * Takes in an answer to GET /v1/timeline. The next question is for since=zone.next.
 * @param {ReturnType<typeof newZone>} zone
 * @param {object} answer
 */
export function merge(zone, answer) {
  const now = Date.parse(answer.now);
  if (zone.ring && answer.ring !== zone.ring) {
    zone.events.push({at: now, text: `new leader: ${leaderOf(answer.ring)}`});
    zone.next = 0; // the old number counts the calls of another leader
  } else {
    zone.next = answer.next;
    zone.missing = (answer.lost ?? 0) + (answer.more ?? 0);
  }
  zone.ring = answer.ring;
  zone.title ||= answer.zone ?? "";
  zone.now = now;
  for (const given of answer.calls ?? []) {
    const call = zone.calls.get(given.id) ?? {};
    if (call.state === "ended" && given.state !== "ended") continue;
    Object.assign(call, {
      id: given.id, function: given.model ?? given.function, model: given.model && given.function,
      zone: zone.name, state: given.state, seen: now,
      arrived: Date.parse(given.arrived), started: time(given.started), ended: time(given.ended),
      node: given.node, start: given.start, delayed: given.delayed, forwarded: given.forwarded, from: given.from,
      starting: (given.fetch_ms ?? 0) + (given.init_ms ?? 0), late: given.late, async: given.async,
      code: given.code, message: given.message, status: given.http_status, express: given.express,
    });
    zone.calls.set(call.id, call);
    const waited = (call.started ?? now) - call.arrived;
    zone.queues ||= Boolean(call.forwarded) || waited > 20 && !(call.delayed && call.node);
  }
  forget(zone);
}

/** The scheduler that leads, from the name of its list of calls. @param {string} ring @returns {string} */
const leaderOf = ring => ring.split(" ")[0];

const time = text => text ? Date.parse(text) : undefined;

function forget(zone) {
  let spare = zone.calls.size - keepCalls;
  for (const [id, call] of zone.calls) { // in the order in which they were first seen
    if (spare-- > 0 || end(call) < zone.now - keepMs) zone.calls.delete(id);
    else if (call.state === "ended") break;
  }
  zone.events = zone.events.filter(e => e.at > zone.now - keepMs);
}

/** When a call ended, or was last heard of. @param {Call} call @returns {number} */
export const end = call => call.ended ?? call.seen;

/**
 * The functions with the most calls, in the order of their names.
 * @param {Iterable<Call>} calls @param {number} limit
 * @returns {string[]}
 */
export function busiest(calls, limit) {
  const counts = new Map();
  for (const call of calls) counts.set(call.function, (counts.get(call.function) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1]).slice(0, limit).map(([name]) => name).sort();
}

/**
 * Tells what a call did, in a few words.
 * @param {Call} call @param {(x: number) => string} ms
 * @returns {string}
 */
export function tell(call, ms) {
  const words = [];
  const waited = (call.started ?? end(call)) - call.arrived;
  if (call.state === "waiting") words.push(`waiting for ${ms(waited)}`);
  else if (waited >= 1) words.push(`waited ${ms(waited)}${call.delayed ? " for a better node" : ""}`);
  if (call.forwarded) words.push(`forwarded to zone ${call.forwarded}`);
  else if (call.node) {
    const took = end(call) - call.started;
    words.push(`${call.state === "running" ? "running for" : "ran"} ${ms(took)} on ${call.node}` +
      (call.start && call.start !== "warm" ? call.model ? ", with a load" : `, ${call.start} start` : "") +
      (call.starting >= 1 ? ` of ${ms(call.starting)}` : ""));
  }
  if (call.express) words.push("beside longer calls");
  if (call.late) words.push("missed deadline");
  if (failed(call)) words.push(`failed: ${call.status >= 500 ? `HTTP ${call.status}` : call.message || call.code}`);
  return words.join(" · ");
}

/** @param {Call} call @returns {boolean} */
export const failed = call => call.state === "ended" && (call.code !== "ok" && call.code !== "" || call.status >= 500);

/**
 * Takes in an answer to GET /v1/nodes, or null if there is none: then the nodes are those that had calls.
 * @param {ReturnType<typeof newZone>} zone
 * @param {{name: string, state: string, slots: number, running: number, seen_ms_ago: number}[] | null} nodes
 */
export function takeNodes(zone, nodes) {
  if (!nodes) {
    const names = new Set([...zone.calls.values()].filter(c => !c.forwarded && c.node).map(c => c.node));
    nodes = [...names].sort().map(name => ({name, state: "live", slots: 3}));
  }
  const before = new Map(zone.nodes.map(node => [node.name, node]));
  for (const node of nodes) {
    const {name, state, running = 0, seen_ms_ago: ago} = node, was = before.get(name);
    node.most = Math.max(running, was?.most ?? 0); // can be more than the slots: a call can take a part of one
    if (state === "live" && node.slower > 0) node.state = "slow";
    if (state === "lost" && was?.state !== "lost" && zone.now) {
      zone.events.push({at: zone.now - ago, text: "lost", node: name, bad: true});
    }
  }
  zone.nodes = nodes;
}
