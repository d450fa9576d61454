// One call: why it ran where it ran, and whether that was right.
import {api, bytes, color, el, every, link, ms, since} from "./lib.js";
import {bars, phases, s3Summary, sentence} from "./call-data.js";
import {allZones, functionLink} from "./parts.js";

export const title = "Call";

/** @param {HTMLElement} root @param {{id: string, zone?: string}} parameters @returns {() => void} */
export function open(root, {id, zone}) {
  const content = el("div", {}, el("p", {class: "quiet"}, "Loading …"));
  root.append(el("p", {}, el("a", {href: link("timeline")}, "← Timeline")), content);
  const stop = every(1000, async () => {
    const decision = await find(id ?? "", zone);
    const text = decision?.ended && !decision.model && await output(decision);
    if (decision) content.replaceChildren(...show(decision, text));
    else content.replaceChildren(el("h1", {}, "Call ", id), el("p", {class: "notice"}, "No decision record was found " +
      "for this call. Each leader retains only its own last 4096 decisions."));
    if (!decision || decision.ended) stop();
  });
  return stop;
}

/** Asks the zone that decided about a call. If it is not known, as for output of calls, it asks all. */
async function find(id, zone) {
  const zones = zone ? [{name: zone}] : (await allZones()).zones;
  const answers = await Promise.allSettled(zones.map(({name}) =>
    api(`/invocations/${encodeURIComponent(id)}/explain${name && `?zone=${encodeURIComponent(name)}`}`)));
  const found = answers.find(answer => answer.value)?.value;
  const failed = answers.find(answer => answer.reason && answer.reason.code !== "not_found");
  if (!found && failed) throw failed.reason;
  return found ?? null;
}

/** What the call has written, if it is among the function's last ones. */
async function output(d) {
  const [name, tenant] = d.function.split("/").reverse();
  const last = await api(`/functions/${encodeURIComponent(name)}/logs?last=100`,
    {headers: tenant ? {"X-Tenant": tenant} : {}}).catch(() => null);
  return last?.find(line => line.id === d.id)?.text.trimEnd();
}

function show(d, text) {
  const wrote = text && el("section", {class: "card"}, el("h2", {}, "Logs"),
    el("pre", {class: "answer"}, text));
  return [
    el("h1", {class: "call-title"}, functionLink(d.function, d.model), " ", state(d), " ",
      el("small", {class: "quiet"}, since(d.arrived))),
    el("p", {class: "call-why"}, sentence(d, ms)),
    d.s3 && el("p", {class: "quiet"}, s3Summary(d, bytes)),
    d.message && el("p", {class: "notice error"}, d.message),
    d.code && wrote,
    el("div", {class: "cards call-cards"},
      el("section", {class: "card"}, el("h2", {}, "Latency breakdown"), ...showPhases(d)),
      el("section", {class: "card"}, el("h2", {}, "Candidate nodes"), ...showCandidates(d))),
    !d.code && wrote,
    el("details", {class: "card"}, el("summary", {}, "Full explanation"), el("pre", {}, d.words)),
    el("p", {class: "quiet mono"}, d.id),
  ].filter(Boolean);
}

function state(d) {
  if (!d.ended) return el("span", {class: "badge"}, d.timing.node ? "running" : "waiting");
  if (d.code) return el("span", {class: "badge bad"}, d.code);
  return d.timing.missed ? el("span", {class: "badge warn"}, "missed deadline") :
    el("span", {class: "badge good"}, "succeeded");
}

function showPhases(d) {
  const all = phases(d), total = all.reduce((sum, phase) => sum + phase.ms, 0);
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
  if (!candidates.length) return [el("p", {class: "quiet"}, "No node was available when the call arrived.")];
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

/** What the best alternative would have taken. */
function hindsight(d) {
  const h = d.hindsight;
  if (!d.ended || !h?.node) return [];
  const gain = -h.regret_ms;
  const same = h.node === d.timing.node ? `${h.node} with a different start` : h.node;
  return [el("p", {}, `The best alternative, ${same}, would have taken ${ms(h.alternative_ms)} (${h.basis}). `,
    el("strong", {class: gain >= 0 ? "call-won" : "call-lost"},
      `The decision ${gain >= 0 ? "saved" : "lost"} ${h.cut ? "at least " : ""}${ms(Math.abs(gain))}.`))];
}

/** A part of a bar from one time to another. */
function piece(kind, from, to, most) {
  const part = el("i", {class: kind}), share = x => Math.min(x / most, 1) * 100;
  part.style.left = `${share(from)}%`;
  part.style.width = `${share(to) - share(from)}%`;
  return part;
}
