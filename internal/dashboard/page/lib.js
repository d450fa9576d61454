// What all views share: elements, requests to the cluster, short texts for people.
import {key} from "./key.js";

/**
 * Makes an HTML element. Attributes whose name begins with "on" are event listeners; true and false set and omit an
 * attribute. Children are elements, strings or numbers, lists of them, or null for nothing. Strings become text, never
 * markup.
 * @param {string} tag
 * @param {Object<string, any>} [attributes]
 * @param {...any} children
 * @returns {HTMLElement}
 */
export function el(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/**
 * Like el, for elements of SVG.
 * @param {string} tag
 * @param {Object<string, any>} [attributes]
 * @param {...any} children
 * @returns {SVGElement}
 */
export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  element.append(...children.flat(Infinity).filter(child => child != null && child !== false));
  return element;
}

/** An error that the cluster answered, or why there is no answer. */
class Failure extends Error {
  /** @param {string} message @param {string} code like "not_found" @param {number} status of HTTP, 0: no answer */
  constructor(message, code, status) {
    super(message);
    this.code = code;
    this.status = status;
  }
}

/**
 * Returns a function's error document as its message and stack, and any other value as text.
 * @param {any} detail @returns {string}
 */
export function errorText(detail) {
  if (typeof detail?.errorMessage !== "string") return typeof detail === "string" ? detail : JSON.stringify(detail);
  const stack = [detail.stackTrace ?? detail.trace ?? detail.stack ?? []].flat()
    .map(frame => frame?.path ? `  ${frame.label} (${frame.path}:${frame.line})` : String(frame).trimEnd());
  return [[detail.errorType, detail.errorMessage].filter(Boolean).join(": "), ...stack].join("\n");
}

const patience = 10_000;

/**
 * Asks the cluster: api("/nodes") reads /v1/nodes. It throws a Failure with a clear message.
 * @param {string} path with its query; use encodeURIComponent for names
 * @param {{method?: string, body?: any, headers?: object, raw?: boolean, signal?: AbortSignal}} [options] A body that
 *   is no string is sent as JSON. With raw, the result is the Response. Without signal, a GET may take 10 s.
 * @returns {Promise<any>} the JSON of the answer, or null if it is empty
 */
export async function api(path, {method = "GET", body, headers, raw, signal} = {}) {
  if (body !== undefined && typeof body !== "string") body = JSON.stringify(body);
  if (method === "GET") signal ??= AbortSignal.timeout(patience);
  const response = await fetch("/api" + path, {
    method, body, signal, headers: {"X-Rubato-Key": key(), ...headers},
  }).catch(error => {
    if (error.name === "AbortError") throw error;
    if (error.name === "TimeoutError") throw new Failure(`No response within ${ms(patience)}.`, "deadline_exceeded", 0);
    throw new Failure("Cannot reach the dashboard server. Restart it, and open the URL that it prints.", "ended", 0);
  });
  if (!response.ok) {
    const e = await response.json().catch(() => ({}));
    const failure = new Failure(e.message || response.statusText, e.code ?? "internal", response.status);
    if (e.detail) failure.message += `: ${errorText(e.detail)}`;
    throw Object.assign(failure, {id: e.request_id});
  }
  if (raw) return response;
  const text = await response.text();
  return text ? JSON.parse(text) : null;
}

/**
 * Calls f now, and again ms after it has ended: never twice at once, and not while the page is hidden. If f throws, the
 * error shows at the top of the page until f succeeds.
 * @param {number} ms
 * @param {() => any} f
 * @returns {() => void} stops it
 */
export function every(ms, f) {
  let timer = 0, running = false, stopped = false;
  const own = {};
  const run = async () => {
    clearTimeout(timer);
    if (running || stopped || document.hidden) return;
    running = true;
    let pause = ms;
    try {
      await f();
      if (!stopped) notice("", own);
    } catch (error) {
      if (!stopped) notice(error.message, own);
      pause = Math.max(ms, 2000);
    }
    running = false;
    if (!stopped) timer = setTimeout(run, pause);
  };
  document.addEventListener("visibilitychange", run);
  run();
  return () => {
    stopped = true;
    clearTimeout(timer);
    document.removeEventListener("visibilitychange", run);
    notice("", own);
  };
}

const notices = new Map();

/**
 * Shows a message at the top of the page, until the same subject gets another one, or "" for none.
 * @param {string} text
 * @param {any} [subject] any value that stands for what the message is about. A string stands for an action of the
 *   user: its message can be dismissed.
 * @param {"error" | "info"} [kind]
 */
export function notice(text, subject = "", kind = "error") {
  if ((notices.get(subject)?.text ?? "") === text) return;
  if (text) notices.set(subject, {text, kind, subject});
  else notices.delete(subject);
  const unique = new Map([...notices.values()].map(n => [n.text, n])); // several parts may miss the same gateway
  document.getElementById("notices").replaceChildren(
    ...[...unique.values()].map(n => el("p", {class: "notice " + n.kind}, n.text,
      typeof n.subject === "string" && el("button", {type: "button", onclick: dismiss}, "Dismiss"))));
}

/** Removes the messages about the user's actions. */
export function dismiss() {
  for (const subject of notices.keys()) if (typeof subject === "string") notice("", subject);
}

const colors = 16; // eight hues, each dark and light
const remembered = 64; // names
const colorOf = new Map();

/**
 * Returns the color of a function, which is readable in light and dark. Red is left for errors. A name gets the first
 * free color from its hash on, and the browser remembers that.
 * @param {string} functionName
 * @returns {string} for CSS, SVG and canvas
 */
export function color(functionName) {
  functionName = functionName.slice(functionName.lastIndexOf("/") + 1); // some answers have the tenant before it
  let n = colorOf.get(functionName);
  if (n === undefined) {
    const stored = new Map(JSON.parse(localStorage.getItem("rubato-colors")) ?? []);
    n = stored.get(functionName) ?? freeColor(functionName, new Set(stored.values()));
    colorOf.set(functionName, n);
    stored.delete(functionName);
    localStorage.setItem("rubato-colors", JSON.stringify([...stored, [functionName, n]].slice(-remembered)));
  }
  return `oklch(${n < 8 ? 0.56 : 0.74} 0.13 ${60 + n % 8 * 38})`;
}

function freeColor(name, taken) {
  let n = 0;
  for (const c of name) n = (n * 31 + c.codePointAt(0)) % 65521;
  for (let i = 0; i < colors && taken.has(n % colors); i++) n += 3; // prime to colors, so it reaches all of them
  return n % colors;
}

/** Milliseconds as a short text: "0.8 ms", "12 ms", "1.24 s", "3 min 5 s". @param {number?} x @returns {string} */
export function ms(x) {
  if (x == null || Number.isNaN(x)) return "–";
  const size = Math.abs(x);
  if (size < 9.95) return `${+x.toFixed(1)} ms`;
  if (size < 999.5) return `${Math.round(x)} ms`;
  if (size < 59_995) return `${+(x / 1000).toFixed(size < 9995 ? 2 : 1)} s`;
  const s = Math.round(size / 1000), sign = x < 0 ? "-" : "";
  if (s < 3600) return `${sign}${Math.floor(s / 60)} min ${s % 60} s`;
  return `${sign}${Math.floor(s / 3600)} h ${Math.floor(s % 3600 / 60)} min`;
}

const two = n => String(n).padStart(2, "0");

/** The local time of day: "14:03:22". @param {Date} date @returns {string} */
export const clock = date => [date.getHours(), date.getMinutes(), date.getSeconds()].map(two).join(":");

/**
 * The local time, with the date unless it is today: "2026-03-01 14:03:22".
 * @param {string | number | Date} at @returns {string}
 */
export function time(at) {
  const date = new Date(at);
  return date.toDateString() === new Date().toDateString() ? clock(date) : dateAndTime(date);
}

/** The local date and time: "2026-03-01 14:03:22". @param {string | number | Date} at @returns {string} */
export function dateAndTime(at) {
  const date = new Date(at);
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ${clock(date)}`;
}

/** A number of bytes as a short text: "12 B", "1.5 MiB". @param {number} n @returns {string} */
export function bytes(n) {
  if (n == null || Number.isNaN(n)) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; Math.abs(n) >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${+n.toFixed(i && Math.abs(n) < 100 ? 1 : 0)} ${units[i]}`;
}

/**
 * Returns the address of a view for a link: el("a", {href: link("function", {name: "acme/upper"})}, "upper").
 * @param {string} view
 * @param {Object<string, string | number | null | undefined>} [parameters] those without a value are left out
 * @returns {string}
 */
export const link = (view, parameters = {}) => "#" + view + query(parameters);

/**
 * Returns "?a=1&b=2" for the parameters with a value, or "". An array repeats its parameter.
 * @param {Object<string, any>} parameters
 */
export function query(parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value != null && value !== "");
  const text = new URLSearchParams(given.flatMap(([name, value]) => [value].flat().map(v => [name, v]))).toString();
  return text && "?" + text;
}

/** Returns the name and the parameters of the view in the URL. @returns {[string, Object<string, string>]} */
export function currentView() {
  const [view, rest] = location.hash.slice(1).split(/\?(.*)/s);
  return [view, Object.fromEntries(new URLSearchParams(rest))];
}

/** Changes parameters in the URL, without reopening the view. @param {Object<string, any>} changes */
export function remember(changes) {
  const [view, parameters] = currentView(), next = link(view, {...parameters, ...changes});
  if (next !== location.hash) history.replaceState(null, "", next);
}

/**
 * Opens a view. The browser's button "back" returns from it.
 * @param {string} view
 * @param {Object<string, string | number | null | undefined>} [parameters]
 */
export function go(view, parameters) {
  location.hash = link(view, parameters);
}
