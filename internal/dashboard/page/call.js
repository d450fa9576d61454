// One call: its outcome and log, why it ran where it ran, and whether that was right.
import {api, bytes, color, el, every, link, ms, query, time} from "./lib.js";
import {readActivity} from "./activity.js";
import {bars, s3Summary} from "./call-data.js";
import {fromLetter, reason, resendButton, statusBadges, tenantHeader} from "./call-list.js";
import {card, facts} from "./panel.js";
import {allZones, functionLink, mostZones} from "./parts.js";

export const title = "Call";

/** How often a completed call is loaded. Its gateway's record and its log can arrive a second after it. */
const finalLoads = 3;

/**
 * @param {HTMLElement} root
 * @param {{id: string, zone?: string, tenant?: string}} parameters tenant: of a dead letter
 * @returns {() => void}
 */
export function open(root, {id = "", zone, tenant}) {
  const content = el("div", {}, el("p", {class: "quiet"}, "Loading …"));
  root.append(el("p", {}, el("a", {href: link("calls")}, "All calls")), content);
  let shown = "", loads = 0;
  const load = async () => {
    const listed = readActivity("/calls", {id, attempts: true}).then(list => list.calls, () => []);
    const [decision, summary] = await Promise.allSettled([find(id, zone, listed),
      listed.then(calls => summaryOf(id, tenant, calls))]);
    const d = decision.value, call = summary.value ?? (d && fromDecision(d));
    const attempts = (await listed).filter(each => each.attempt).sort((a, b) => a.attempt - b.attempt);
    if (!call && decision.reason) {
      if (!shown) content.replaceChildren(); // the top of the page has the error
      throw decision.reason;
    }
    const stored = !call && await api(`/invocations/${encodeURIComponent(id)}`).catch(() => null);
    const done = !inProgress(call) && stored?.state !== "pending", last = attempts.at(-1);
    const log = call?.node && !call.model && await (inProgress(call) ? outputSoFar(call) : output(call));
    const state = JSON.stringify([call, d, log, attempts, stored?.state]);
    const expanded = content.querySelector("details[open]"); // the state of a waiting call changes with each load
    if (state !== shown) content.replaceChildren(...call ? show(call, d, log, attempts, load) : unlisted(id, stored));
    if (expanded) content.querySelector("details")?.setAttribute("open", "");
    shown = state;
    if (done && !last?.retried && !inProgress(last) && ++loads >= finalLoads) stop();
  };
  const stop = every(1000, load);
  return stop;
}

const inProgress = call => call?.status === "waiting" || call?.status === "running";

/** Says why no zone lists a call. stored is the state of an asynchronous call, if it has one. */
function unlisted(id, stored) {
  let why = ["This call was not found. A zone keeps its last 4096 calls, and failed calls for up to an hour."];
  if (stored?.state === "pending") why = ["This asynchronous call is queued. Its details appear when it is scheduled."];
  else if (stored) {
    why = [`This asynchronous call has ${stored.code ? `failed (${stored.code})` : "succeeded"}. Its details are no ` +
      "longer kept, but ", el("code", {}, `rubato result ${id}`), " prints its result."];
  }
  return [el("h1", {}, "Call ", id), el("p", {class: "notice"}, why)];
}

/** Asks the zone that decided about a call. If that is not known, it asks those that may have. */
async function find(id, zone, listed) {
  let zones = zone ? [{name: zone}] : (await allZones()).zones;
  if (zones.length > mostZones) zones = (await listed).slice(0, mostZones).map(call => ({name: call.zone}));
  const answers = await Promise.allSettled(zones.map(({name}) =>
    api(`/invocations/${encodeURIComponent(id)}/explain${query({zone: name})}`)));
  const all = answers.map(answer => answer.value).filter(Boolean);
  const found = all.find(d => !d.from) ?? all[0];
  const failed = answers.find(answer => answer.reason && answer.reason.code !== "not_found");
  if (!found && failed) throw failed.reason;
  return found ?? null;
}

/** The call as the list has it. A dead letter has the ID of its first attempt, and outlives the list. */
async function summaryOf(id, tenant, listed) {
  const call = listed.find(each => each.id === id);
  if (call && !call.retried) return call;
  const owner = call?.tenant ?? tenant ?? "";
  const letter = await api(`/dead-letters/${encodeURIComponent(id)}`, {headers: tenantHeader(owner)}).catch(() => null);
  return letter ? {...fromLetter(letter, owner), ...call, dead_letter: id} : call;
}

function fromDecision(d) {
  const ended = d.code === "canceled" ? d.code : d.kind === "refused" ? "rejected" : d.code ? "failed" : "succeeded";
  const arrived = Date.parse(d.arrived); // in the year 1, if a leader of 0.11.0 has the call in its backlog
  return {
    id: d.id, function: d.function, model: d.model,
    unix_ms: d.ended ? arrived + (d.total_ms ?? 0) : arrived - (d.backlog_ms ?? 0),
    duration_ms: d.ended ? d.total_ms : NaN, status: d.ended ? ended : d.timing.node ? "running" : "waiting",
    code: d.code, message: d.message, zone: d.timing.zone, node: d.timing.node, late: d.timing.missed, async: d.async,
  };
}

/** What the call has written, or why that is not known. */
async function output({id, function: fn, node, zone}) {
  const [name, tenant] = fn.split("/").reverse();
  return api(`/functions/${encodeURIComponent(name)}/logs${query({id, node, zone})}`, {headers: tenantHeader(tenant)})
    .then(lines => ({text: lines.find(line => line.id === id)?.text.trimEnd()}), error => ({error: error.message}));
}

/** What a running call has written, or null. */
async function outputSoFar({id, function: fn, zone}) {
  const [name, tenant] = fn.split("/").reverse();
  const page = await api(`/logs${query({function: name, call: id, zone})}`, {headers: tenantHeader(tenant)})
    .catch(() => null); // output reports errors, once the call has completed
  return page?.lines.length ? {text: page.lines.at(-1).text.trimEnd()} : null;
}

function show(call, d, log, attempts, reload) {
  const failed = call.status === "failed" || call.status === "rejected";
  const wrote = log && card("Log", log.text ? el("pre", {class: "answer log"}, log.text) : el("p", {class: "quiet"},
    log.error ? `Unavailable: ${log.error}` :
      "The call printed nothing, its node no longer has the output, or it belongs to another tenant."));
  return [
    el("h1", {class: "call-title"}, call.function ? functionLink(call.function, call.model) : "Call", " ",
      statusBadges(call)),
    facts([
      ["Time", call.unix_ms > 0 && time(call.unix_ms)], ["Duration", call.duration_ms >= 0 && ms(call.duration_ms)],
      ["Request", call.route && el("code", {}, call.route)], ["HTTP status", call.http_status], ["Code", call.code],
      ["Node", call.node && el("a", {href: link("node", {name: call.node, zone: call.zone})}, call.node)],
      ["Zone", call.zone], ["Version", !call.model && (call.version || d?.timing.version)],
      ["Called by", caller(call, call.parent ?? d?.parent)], ["ID", el("code", {}, call.id)],
    ]),
    reason(call) && el("p", {class: failed ? "notice error" : "notice"}, reason(call)),
    call.dead_letter && el("div", {class: "row"}, resendButton(call, reload)),
    attempts.length > 0 && showAttempts(attempts, call.id),
    failed && wrote,
    d ? decision(d) : call.node && el("p", {class: "quiet"},
      "The scheduling decision is no longer kept: a leader has those of its last 4096 calls."),
    !failed && log?.text && wrote,
    d && el("details", {class: "card", open: !d.summary}, // a gateway of 0.11.0 has only the words
      el("summary", {}, "Full explanation"), el("pre", {}, d.words)),
  ].flat().filter(Boolean);
}

/** Links a nested call to the call that has made it, or to that function if the call is not known. */
function caller(call, parent) {
  if (!parent) return null;
  const id = `${call.tenant || call.function.split("/")[0]}/${parent.function}`;
  return [functionLink(id), parent.id ? [", call ", el("a", {href: link("call", {id: parent.id})}, parent.id)] :
    el("span", {class: "quiet"}, ", call unknown")];
}

/** Links the attempts of an asynchronous call. They are sorted, and id is that of the open one. */
function showAttempts(attempts, id) {
  const [first] = attempts, last = attempts.at(-1);
  const section = card("Attempts",
    first.attempt > 1 && el("p", {class: "quiet"}, "Earlier attempts are no longer kept. The caller's ID is ",
      el("code", {}, first.first_id), "."),
    el("ol", {class: "plain"}, attempts.map(each => el("li", {"aria-current": each.id === id && "true"},
      el(each.id === id ? "b" : "a", {href: each.id !== id && link("call", {id: each.id})}, `Attempt ${each.attempt}`),
      el("span", {}, time(each.unix_ms)), el("span", {}, statusBadges({status: each.status})),
      el("span", {class: "quiet"}, [each.node, reason(each)].filter(Boolean).join(" · "))))),
    last.retried && el("p", {class: "quiet"},
      `Attempt ${last.attempt + 1} is not listed: it waits for its retry delay, or is no longer kept.`));
  section.classList.add("attempts");
  return section;
}

const decision = d => [
  d.summary && el("p", {class: "call-why"}, d.summary.headline),
  d.s3 && el("p", {class: "quiet"}, s3Summary(d, bytes)),
  el("div", {class: "cards call-cards"},
    d.summary && card("Latency breakdown", showPhases(d)),
    card("Candidate nodes", showCandidates(d), d.summary?.exclusions?.map(text => el("p", {}, text)))),
];

function showPhases(d) {
  const all = d.summary.phases ?? [], total = all.reduce((sum, phase) => sum + phase.ms, 0);
  if (!total) return [el("p", {class: "quiet"}, d.ended ? "The call never ran." : "Available on completion.")];
  let before = 0;
  const rows = all.map(phase => {
    const part = piece(`call-${phase.kind}`, before, before + phase.ms, total);
    part.style.setProperty("--tone", color(d.model ?? d.function));
    before += phase.ms;
    return el("li", {}, el("span", {}, phase.name), el("b", {}, ms(phase.ms)), el("div", {class: "call-bar"}, part));
  });
  return [el("ol", {class: "call-phases"}, rows), el("p", {class: "quiet"}, `${ms(total)} total`,
    d.timing.node && ` · on ${d.timing.node}`, d.start && `, ${start(d)}`)];
}

function start(d) {
  if (d.model) return d.start === "warm" ? "already loaded" : "after loading the model";
  return `${d.start === "none" ? "cold" : d.start} start`;
}

function showCandidates(d) {
  const {bars: candidates, came, most} = bars(d);
  if (!candidates.length) return [el("p", {class: "quiet"}, d.ended ? "No node was a candidate." : "None yet.")];
  const rows = candidates.map(k => {
    const bar = el("div", {class: "call-bar"},
      piece("call-wait", 0, k.wait, most), piece("call-run", k.wait, k.expected, most),
      piece("call-range", k.low, k.high, most),
      came !== undefined ? piece(k.ran ? "call-came here" : "call-came", came, came, most) : "");
    if (k.chosen) bar.style.setProperty("--tone", color(d.model ?? d.function));
    const facts = [k.free ? "free" : `free in ${ms(k.wait)}`, k.sandbox,
      k.missing > 0 && `${bytes(k.missing)} ${d.hints ? "not cached" : "to fetch"}`,
      k.lacksKey && "without the affinity key's state"];
    return el("li", {class: k.chosen ? "chosen" : ""},
      el("span", {}, el("strong", {}, k.node), " ",
        k.chosen && el("span", {class: "badge info"}, "chosen"), k.passed && el("span", {class: "badge"}, "skipped"),
        k.ran && !k.chosen && el("span", {class: "badge info"}, "ran here"), " ",
        el("small", {class: "quiet"}, facts.filter(Boolean).join(", "))),
      el("b", {}, ms(k.expected)), bar);
  });
  return [
    el("ol", {class: "call-phases"}, rows),
    el("p", {class: "quiet"}, "Bars show the predicted latency, horizontal lines its 80 % interval. ",
      came !== undefined && `The vertical line is the actual latency: ${ms(came)}.`),
    ...hindsight(d),
  ];
}

/** The best alternative, and what the decision saved or lost against it. */
function hindsight(d) {
  const h = d.hindsight;
  if (!d.ended || d.code || !h?.node) return [];
  const gain = h.saved_ms;
  const same = h.node === d.timing.node ? `${h.node} with a different start` : h.node;
  return [el("p", {}, `The best alternative, ${same}, was estimated at ${ms(h.alternative_ms)} (${h.basis}). `,
    gain ? el("strong", {class: gain > 0 ? "call-won" : "call-lost"},
      `The decision ${gain > 0 ? "saved" : "lost"} ${ms(Math.abs(gain))}, assuming the predicted run times.`) :
      "The difference may be a prediction error, so it is not attributed to the decision.")];
}

/** A part of a bar from one time to another. */
function piece(kind, from, to, most) {
  const part = el("i", {class: kind}), share = x => Math.min(x / most, 1) * 100;
  part.style.left = `${share(from)}%`;
  part.style.width = `${share(to) - share(from)}%`;
  return part;
}
