// What each zone does now: its calls and their times, what waits, memory and slots.
import {api, el, every, link, ms} from "./lib.js";
import {ask, sumUp} from "./feed.js";
import {allZones, badge, count, denied, few, functionLink, memory, meter, partOfSlot, percent, stat} from "./parts.js";
import {patch} from "./patch.js";
import {newZone} from "./timeline-data.js";

export const title = "Overview";

/** Time between two looks, and time over which calls a second are counted. */
const pause = 2000, rateOver = 10_000;

/** Fewer calls that waited say nothing about waiting. */
const fewCalls = 10;

/**
 * @param {HTMLElement} root
 * @returns {() => void} closes the view
 */
export function open(root) {
  const about = el("p", {class: "quiet"}), cards = el("div", {class: "cards"});
  root.append(el("h1", {}, title), about, cards);
  const watched = new Map();
  let closed = false;
  const stop = every(pause, async () => {
    const {zones, note} = await allZones();
    for (const {name} of zones) if (!watched.has(name)) watched.set(name, watch(name));
    await Promise.all(zones.map(zone => watched.get(zone.name).look()));
    if (closed) return;
    patch(about, note ?? "Latencies and percentages cover calls completed in the last minute.");
    patch(cards, zones.map(zone => card(zone, watched.get(zone.name))));
  });
  return () => {
    closed = true;
    stop();
  };
}

/** Follows a zone: its calls, and its leader's view of it. */
function watch(name) {
  const feed = newZone(name), counts = [];
  const zone = {
    feed, view: null, error: "", rate: null,
    async look() {
      const query = name ? "?zone=" + encodeURIComponent(name) : "";
      const [view, calls] = await Promise.allSettled([api("/zone" + query), ask(feed)]);
      zone.view = view.value ?? null;
      const failed = [view, calls].filter(x => x.status === "rejected" && !denied(x.reason));
      zone.error = failed[0]?.reason.message ?? "";
      if (zone.view) zone.rate = rate(counts, zone.view);
    },
  };
  return zone;
}

/** Returns the calls a second that a zone has answered lately; null until it was asked twice. */
function rate(counts, {leader, epoch, counters}) {
  const now = performance.now(), term = `${leader} ${epoch.generation} ${epoch.revision}`;
  if (counts.at(-1)?.term !== term) counts.length = 0; // another leader counts anew
  counts.push({at: now, answered: counters.Answered, term});
  while (counts.length > 2 && now - counts[1].at >= rateOver) counts.shift();
  const first = counts[0];
  return counts.length > 1 ? 1000 * (counters.Answered - first.answered) / (now - first.at) : null;
}

function card({name, state}, {feed, view, error, rate}) {
  const lately = sumUp(feed);
  return el("section", {class: "card zone", "data-key": name},
    el("h2", {}, name ? el("a", {href: link("nodes", {zone: name})}, name) : view?.zone ?? "Your calls", " ",
      state && badge(state, state === "live" ? "good" : "bad")),
    view && el("p", {class: "quiet"}, `Leader: ${view.leader}. Policy: ${view.policy}`,
      view.mode !== "on" && `, mode: ${view.mode}`, "."),
    error && el("p", {class: "notice error"}, error),
    el("div", {class: "stats"},
      view ? stat(few(rate), "calls per second") : stat(String(lately.calls), "calls in the last minute"),
      stat(ms(lately.p50), "p50 latency"),
      stat(ms(lately.p99), "p99 latency"),
      stat(percent(lately.cold), "cold starts"),
      stat(percent(lately.late), "missed deadlines", lately.late > 0 && "warn"),
      stat(percent(lately.failed), "failed", lately.failed > 0 && "bad")),
    view && el("p", {}, waiting(view.guard)),
    view && room(view),
    queues(feed, view));
}

/** Says what it has won that calls waited for a better node. The zone compares them with the node that was free. */
function waiting({stopped, calls, ratio, doubt}) {
  if (stopped) return "Circuit breaker open: waiting increased latency, so only a few probe calls wait.";
  if (!calls) return "No call has waited for a better node yet.";
  if (calls < fewCalls || Math.max(ratio, 1 / ratio) <= doubt) {
    return `${count(calls, "call")} waited for a better node: too few to measure the effect.`;
  }
  const won = ratio < 1 ? `${percent(1 - ratio)} less time than` : ratio < 2 ? `${percent(ratio - 1)} more time than` :
    `${few(ratio)} times as long as`;
  return [`${count(calls, "call")} waited for a better node and took `,
    el("b", {class: ratio < 1 ? "good" : "warn"}, won),
    " predicted for the free node."];
}

function room({load, used}) {
  const slots = used?.slots_taken ?? load.Busy; // a leader of an older release does not tell what is used
  return el("div", {class: "room"},
    el("span", {}, "Slots"), meter(slots, load.Slots, slots >= load.Slots ? "warn" : ""),
    el("span", {title: partOfSlot}, `${few(slots)} of ${load.Slots} in use`,
      used && `, ${count(used.running, "call")} running`),
    used && [
      el("span", {}, "Memory"), meter(used.mem_used_mb, used.mem_mb),
      el("span", {}, `${memory(used.mem_used_mb)} of ${memory(used.mem_mb)} used, ` +
        `${memory(used.promised_mb)} promised to running calls`),
    ]);
}

const longest = queued => [...queued].sort((a, b) => b[1].calls - a[1].calls);

/** Lists the functions whose calls wait, the longest queue first. */
function queues(feed, view) {
  const queued = new Map();
  for (const call of feed.calls.values()) {
    if (call.state !== "waiting" || call.seen < feed.now) continue;
    const of = queued.get(call.function) ?? {calls: 0, oldest: call.arrived};
    queued.set(call.function, {model: call.model, calls: of.calls + 1, oldest: Math.min(call.arrived, of.oldest)});
  }
  const all = view && view.load.Queued + view.load.Delayed;
  return [
    el("h3", {}, "Waiting calls"),
    feed.older && el("p", {class: "quiet"},
      "The zone's leader runs an older release, which does not report them per function."),
    queued.size > 0 && el("ul", {class: "plain"}, longest(queued).map(([name, of]) =>
      el("li", {}, of.model ? functionLink(of.model, name) : functionLink(name), ` ${of.calls}`,
        el("span", {class: "quiet"}, `, longest wait ${ms(Math.max(0, feed.now - of.oldest))}`)))),
    !queued.size && el("p", {class: all ? null : "quiet"}, all ? count(all, "call") : "None"),
    view?.async > 0 && el("p", {}, `${count(view.async, "asynchronous call")} stored, including running ones`),
  ];
}
