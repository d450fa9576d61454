// What the decision about a call says, in a form that people can see at a glance. docs/reference/openapi.yaml has its
// fields. Times are ms.

/**
 * Says what the call's S3 hints were, and what it read through its node's proxy.
 * @param {object} d the decision about a call of a function with an S3 store
 * @param {(x: number) => string} bytes
 * @returns {string}
 */
export function s3Summary(d, bytes) {
  const size = (d.hints ?? []).reduce((sum, hint) => sum + hint.bytes, 0), use = d.timing.s3;
  const hints = d.hints ? `placement hints: ${d.hints.length} (${size ? bytes(size) : "small or not cached"})` :
    "no placement hints";
  const reads = use ? s3Reads(use, bytes) : d.timing.run_ms > 0 && "no reads through the proxy";
  return [`S3 store ${d.s3}`, hints, reads].filter(Boolean).join(" · ");
}

/**
 * @param {{hits: number, misses: number, saved_bytes: number, downloaded_bytes: number}} use
 * @param {(x: number) => string} bytes
 * @returns {string}
 */
export function s3Reads(use, bytes) {
  return `cache hits: ${use.hits}, misses: ${use.misses}, saved: ${bytes(use.saved_bytes)}, ` +
    `downloaded: ${bytes(use.downloaded_bytes)}`;
}

/**
 * The candidates as bars of one scale, the chosen one first, then the quickest ones.
 * @param {object} d the decision
 * @returns {{bars: object[], came?: number, most: number}} came: the time that it took; most: the end of the scale
 */
export function bars(d) {
  const all = (d.candidates ?? []).map((k, i) => {
    const chosen = i === d.best;
    return {
      node: k.node, chosen, passed: i === d.now && !chosen && d.kind === "delayed", free: k.free,
      sandbox: sandbox(d, k.sandbox), missing: k.missing_bytes, lacksKey: k.lacks_key,
      wait: Math.min(k.start_ms, k.expected_ms), expected: k.expected_ms, low: k.low_ms, high: k.high_ms,
    };
  });
  all.sort((a, b) => b.chosen - a.chosen || a.expected - b.expected);
  // It ran on the chosen node, or on another one that was free first.
  const ran = all.find(k => k.node === d.timing.node);
  if (ran) ran.ran = true;
  const came = d.ended ? d.hindsight?.came_ms : undefined;
  // A wide range of one candidate must not press all others to the left edge.
  const likely = Math.max(1, came ?? 0, ...all.map(k => k.expected));
  return {bars: all, came, most: Math.min(Math.max(likely, ...all.map(k => k.high)), 2 * likely) * 1.02};
}

function sandbox(d, state) {
  if (d.model) return state === "warm" ? "loaded" : "not loaded";
  return state === "none" ? "cold" : state;
}
