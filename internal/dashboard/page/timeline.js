// The time line: what each node does, as it happens.
import {api, el, every, go, link, ms, notice, remember} from "./lib.js";
import {ask} from "./feed.js";
import {matches, mostZones, short, swatch} from "./parts.js";
import {busiest, end, keepMs, newZone, takeNodes, tell} from "./timeline-data.js";
import {legend} from "./timeline-legend.js";
import {manyNodes, rowsOf} from "./timeline-rows.js";
import {Stage} from "./timeline-stage.js";

export const title = "Timeline";

/** The least time between two lists of a zone's nodes, in ms for each node. */
const pausePerNode = 10;

const chips = 8;

/** The gateway that the command line asks by itself. */
const usual = "http://127.0.0.1:7070";

/** The calls that were shown last, for those who look at one and come back. */
let zones = new Map(), left = 0;

/**
 * @param {HTMLElement} root
 * @param {{span?: string, at?: string, call?: string, function?: string, search?: string, open?: string,
 *   zone?: string}} parameters
 *   at: the right edge in Unix ms, if it is paused; open: the expanded zones
 * @returns {() => void}
 */
export function open(root, parameters) {
  const opened = new Set(parameters.open?.split(","));
  if (Date.now() - left > keepMs) zones = new Map();
  let filter = parameters.search ?? "", chosen = parameters.function ?? "", wanted = parameters.call;
  let drawn = -Infinity, focus = null, quiet = false, closed = false, saving = 0;

  const stage = new Stage({
    changed: controls,
    select: describe,
    open(call) {
      save();
      go("call", {id: call.id, zone: call.zone});
    },
    openZone(name) {
      if (!opened.delete(name)) opened.add(name);
      refresh();
    },
  });
  const pause = el("button", {class: "line-pause", onclick: () => stage.live ? stage.stop() : stage.go()});
  const width = el("span", {class: "line-span"});
  const functions = el("span", {class: "line-functions", role: "group", "aria-label": "Filter by function"});
  const search = el("input", {
    type: "search", placeholder: "Search functions", "aria-label": "Search functions", hidden: true, value: filter,
    oninput: () => only(search.value.trim(), ""),
  });
  const detail = el("p", {class: "line-detail", "aria-live": "polite"});
  const commands = el("pre");
  const empty = el("div", {class: "card line-empty", hidden: true}, el("h2", {}, "No recent calls"),
    el("p", {}, `The timeline has the last ${keepMs / 60_000} minutes, as far as the zones' leaders know them. ` +
      "Calls appear as they run. Try an example:"), commands);
  api("").then(([server]) => {
    const to = server === usual ? "" : ` --server ${server}`;
    commands.textContent = `rubato deploy --example upper${to}\nrubato invoke upper hello${to}`;
  }, () => {}); // the view says what is wrong
  const cut = el("p", {class: "quiet", hidden: true},
    `This shows only ${mostZones} zones. The page of a zone's nodes links to its own timeline.`);
  root.append(el("div", {class: "line-view"}, cut,
    el("p", {class: "quiet line-intro"}, "Each row is a node, each block a call. Rubato may skip a free node " +
      "and briefly delay a call for one that will complete it sooner."),
    el("div", {class: "row line-controls"}, pause,
      el("span", {class: "line-zoom"},
        el("button", {onclick: () => stage.zoom(2), "aria-label": "Zoom out"}, "−"), width,
        el("button", {onclick: () => stage.zoom(1 / 2), "aria-label": "Zoom in"}, "+")),
      el("button", {onclick: showWait}, "Show a delayed call")),
    legend(), el("div", {class: "row line-filters"}, functions, search), empty, detail, stage.element));

  /** Puts the state into the URL. */
  function save() {
    if (closed || !location.hash.startsWith("#timeline")) return;
    remember({
      span: Math.round(stage.span), at: stage.live ? "" : Math.round(stage.edge()), function: chosen, search: filter,
      call: stage.live ? "" : stage.selected?.id ?? wanted, open: [...opened].join(","),
    });
  }

  /** Browsers limit how often a page may change its URL. */
  function saveSoon() {
    saving ||= setTimeout(() => {
      saving = 0;
      save();
    }, 400);
  }

  function controls() {
    pause.textContent = stage.live ? "Pause" : "Resume";
    pause.classList.toggle("primary", !stage.live);
    width.textContent = ms(stage.span);
    saveSoon();
  }

  function only(text, exact) {
    [filter, chosen] = [text, exact];
    refresh();
  }

  /** Gives the stage what there is to draw. */
  function refresh() {
    drawn = performance.now();
    const all = [...zones.values()], calls = all.flatMap(zone => [...zone.calls.values()]);
    const many = all.reduce((n, zone) => n + zone.nodes.length, 0) > manyNodes;
    stage.rows = rowsOf(all, opened).map(row => {
      const zone = zones.get(row.zone);
      return {...row, many, title: zone.title, note: zone.trouble ? "no response" : ""};
    });
    stage.scene = {
      calls, events: all.flatMap(zone => zone.events.map(event => ({...event, zone: zone.name}))),
      shown: call => chosen ? call.function === chosen : matches(call.function, filter),
    };
    const known = Math.max(0, ...all.map(zone => zone.now));
    if (stage.live && known) stage.keepUp(known);
    const restored = wanted && calls.find(call => call.id === wanted);
    if (restored) {
      wanted = undefined;
      stage.select(restored);
    }
    showFunctions();
    stage.draw();
    saveSoon();
    empty.hidden = calls.length > 0 || !all.some(zone => zone.now);
    detail.hidden = !empty.hidden;
    const before = quiet, begin = stage.edge() - stage.span;
    quiet = calls.length > 0 && !calls.some(call => end(call) > begin && stage.scene.shown(call)) &&
      `No calls${chosen || filter ? " of the selected functions" : ""} in this ${ms(stage.span)} window.`;
    if (quiet !== before && !stage.selected) describe(null);
    const missing = all.reduce((n, zone) => n + zone.missing, 0);
    notice(missing ? `Too many calls to display: ${missing} omitted.` : "", stage, "info");
  }

  function showFunctions() {
    const names = busiest(stage.scene.calls, chips);
    search.hidden = stage.scene.calls.every(call => names.includes(call.function)) && !filter;
    for (const name of [chosen, stage.selected?.function]) if (name && !names.includes(name)) names.push(name);
    const key = JSON.stringify([names, chosen]);
    if (functions.dataset.key === key) return;
    functions.dataset.key = key;
    const focused = functions.contains(document.activeElement) && document.activeElement.title;
    functions.replaceChildren(...names.map(name => el("button", {
      title: name, "aria-pressed": String(name === chosen), onclick: () => only("", name === chosen ? "" : name),
    }, swatch(name), short(name))));
    [...functions.children].find(chip => focused && chip.title === focused)?.focus();
  }

  /** Says what the chosen call did. For one that waited, it also shows the free node that it let pass. */
  async function describe(call) {
    showFunctions();
    saveSoon();
    if (!call) {
      const hint = "Select a call to see its scheduling decision: click it, or use the arrow keys and Enter.";
      detail.replaceChildren(el("span", {class: "quiet"}, quiet || hint));
      return;
    }
    const name = el("a", {href: link("call", {id: call.id, zone: call.zone})}, short(call.function));
    detail.replaceChildren(name, " · ", tell(call, ms));
    if (stage.live) return;
    const decision = await api(explain(call)).catch(() => null); // old ones are forgotten
    if (!decision || stage.selected !== call) return;
    if (decision.summary) detail.append(" · ", decision.summary.headline);
    if (!call.delayed) return;
    const free = decision.candidates?.[decision.now], row = free && stage.rows.find(row =>
      row.kind === "node" && row.zone === call.zone && row.name === free.node);
    if (!row || free.node === call.node) return;
    const from = Date.parse(decision.at);
    const text = `free, but predicted ${ms(free.expected_ms)}`;
    stage.passed = {row: row.key, from, to: from + free.expected_ms, text};
    if (focus === call) stage.show(call, Math.max(end(call), from + free.expected_ms));
    else stage.draw();
  }

  function showWait() {
    const waited = stage.scene.calls.filter(c => c.delayed && c.state === "ended" && c.node && !c.forwarded &&
      c.started - c.arrived >= 2 && stage.scene.shown(c));
    const last = waited.sort((a, b) => a.ended - b.ended).at(-1);
    focus = last;
    if (last) stage.show(last);
    else detail.textContent = "No delayed calls. A call is delayed when the best node is busy but will be free soon.";
  }

  /** Asks all zones for new calls and draws them. A slow zone is drawn the next time. */
  async function follow() {
    if (performance.now() < drawn + stage.interval - 500) return;
    if (!zones.size) await lookAround();
    const all = [...zones.values()];
    await Promise.race([Promise.all(all.map(look)), new Promise(done => setTimeout(done, 300))]);
    refresh();
    if (all.length && all.every(zone => zone.trouble)) throw new Error(all[0].trouble);
  }

  async function look(zone) {
    if (zone.asking) return;
    zone.asking = true;
    try {
      await ask(zone);
      zone.trouble = "";
      stage.heard(zone.now);
    } catch (error) {
      zone.trouble = error.message;
    }
    zone.asking = false;
  }

  async function lookAround() {
    const names = await Promise.all([api("/zone"), api("/zones")]).then(
      ([own, all]) => parameters.zone ? [parameters.zone] : [own.zone, ...all.zones.map(zone => zone.Name)],
      error => {
        if (error.code !== "denied") throw error;
        return [""]; // tenants see their calls in the zone that answers
      });
    cut.hidden = new Set(names).size <= mostZones;
    for (const name of names) {
      if (zones.has(name) || zones.size >= mostZones) continue;
      zones.set(name, newZone(name));
    }
    await Promise.all([...zones.values()].map(listNodes));
  }

  /** Both polls need the nodes at the start, and share one request. A large zone is listed less often. */
  function listNodes(zone) {
    if (performance.now() < zone.listAfter) return zone.listing;
    zone.listAfter = Infinity;
    zone.listing = api(`/nodes?zone=${encodeURIComponent(zone.name)}&sandboxes=0`).catch(() => null).then(nodes => {
      zone.listAfter = performance.now() + pausePerNode * (nodes?.length ?? 0);
      takeNodes(zone, nodes);
    });
    return zone.listing;
  }

  stage.restore(+parameters.span, +parameters.at);
  controls();
  describe(null);
  const stops = [every(5000, lookAround), every(1000, follow)];
  return () => {
    for (const stop of stops) stop();
    notice("", stage);
    [closed, left] = [true, Date.now()];
    stage.close();
  };
}

const explain = call => `/invocations/${encodeURIComponent(call.id)}/explain?zone=${encodeURIComponent(call.zone)}`;
