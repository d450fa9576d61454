// @ts-check
// A form that sends an HTTP request to a function's URL, and shows the response.
import {api, el, errorText, link, ms} from "./lib.js";
import {badge} from "./parts.js";
import {patch} from "./patch.js";

const methods = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];

/** A handler also takes a bare payload, without an HTTP event around it. */
const invoke = "Invoke";

/** The longest result that is shown, in characters. */
const most = 20_000;

/** @typedef {{status: number, header: Headers, body: string, cut?: boolean}} Result */

/**
 * @param {any} f as in /v1/functions
 * @param {Object<string, string>} headers of each request
 * @param {AbortSignal} signal cancels a call when the view closes
 */
export function requestForm(f, headers, signal) {
  const method = /** @type {HTMLSelectElement} */ (el("select", {"aria-label": "Method", onchange: () => adapt()},
    (f.web ? methods : [invoke, ...methods]).map(name => el("option", {}, name))));
  const path = /** @type {HTMLInputElement} */ (el("input", {value: "/", "aria-label": "Path", class: "mono"}));
  const body = /** @type {HTMLTextAreaElement} */ (el("textarea",
    {rows: 3, spellcheck: "false", class: "mono", "aria-label": "Body", placeholder: "Body (text or JSON)"}));
  const button = /** @type {HTMLButtonElement} */ (el("button", {class: "primary"}, "Send"));
  const result = el("div", {role: "status"});
  const adapt = () => {
    path.hidden = method.value === invoke;
    body.hidden = method.value === "GET" || method.value === "HEAD";
  };

  /** @returns {Promise<Result>} */
  async function send() {
    const payload = body.hidden ? "" : body.value;
    if (method.value === invoke) {
      const response = await api(`/functions/${encodeURIComponent(f.name)}/invoke`,
        {method: "POST", headers, body: payload, raw: true, signal});
      return {status: response.status, header: response.headers, body: await response.text()};
    }
    const got = await api("/request", {method: "POST", signal, body: {
      function: `${f.name}.${f.tenant}`, method: method.value, path: path.value.trim().replace(/^\/?/, "/"),
      body: payload,
    }});
    const own = Object.entries(got.header).filter(([name]) => /^X-(Request-Id|Node|Start-Type)$/.test(name));
    return {...got, header: new Headers(own.map(([name, values]) => [name, values[0]])),
      body: got.body || (got.header.Location ? `Location: ${got.header.Location[0]}` : "")};
  }

  /** @param {Event} event */
  async function submit(event) {
    event.preventDefault();
    button.disabled = true;
    patch(result, el("p", {class: "quiet"}, "Running …"));
    const began = performance.now();
    try {
      patch(result, show(await send(), performance.now() - began));
    } catch (/** @type {any} */ error) {
      patch(result, el("p", {class: "notice error"}, error.message, " ", callLink(error.id)));
    }
    button.disabled = false;
  }

  adapt();
  return el("section", {class: "card"}, el("h2", {}, "Test call"),
    el("form", {onsubmit: submit, class: "request"}, el("div", {}, method, path, button), body), result);
}

/** @param {string | null} [id] */
const callLink = id => id && el("a", {href: link("call", {id})}, "View call");

/** Returns the error and stack in a gateway's error response, or else the body. @param {string} body */
function readable(body) {
  try {
    const {detail} = JSON.parse(body);
    return detail?.errorMessage ? errorText(detail) : body;
  } catch {
    return body;
  }
}

/** @param {Result} result @param {number} took */
function show({status, header, body, cut}, took) {
  const node = header.get("X-Node");
  if (status >= 500) body = readable(body);
  const text = !body ? "(empty response)" : body.includes("\0") ? "(binary data)" : body.slice(0, most);
  return [
    el("p", {}, badge(String(status), status < 400 ? "good" : "bad"), ` in ${ms(took)}`,
      node && ` on ${node}, ${header.get("X-Start-Type")} start`, ". ", callLink(header.get("X-Request-Id"))),
    el("pre", {class: "answer"}, text, (cut || body.length > most) && "\n… (truncated)"),
  ];
}
