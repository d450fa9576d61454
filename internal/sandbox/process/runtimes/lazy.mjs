// @ts-check
// Request and Response objects that build the native ones only when a handler needs more than a method, a URL, headers
// and a text body. A native one costs more than all the rest of a small request: it has a stream and an AbortSignal.
const { Request: NativeRequest, Response: NativeResponse } = globalThis;

/** Returns the native object of a lazy one. */
const NATIVE = Symbol("native");

/**
 * Makes a class inherit from a native one, and forwards the members that it does not define.
 * @param {{prototype: object}} lazy @param {{prototype: object}} native
 */
function inherit({ prototype }, native) {
  for (const key of Reflect.ownKeys(native.prototype)) {
    const { get, value } = Object.getOwnPropertyDescriptor(native.prototype, key) ?? {};
    if (Object.hasOwn(prototype, key)) continue;
    if (get) {
      Object.defineProperty(prototype, key, { get() { return this[NATIVE]()[key]; }, configurable: true });
    } else if (typeof value === "function") {
      /** @this {any} @param {unknown[]} args */
      const method = function (...args) { return this[NATIVE]()[key](...args); };
      Object.defineProperty(prototype, key, { value: method, configurable: true, writable: true });
    }
  }
  Object.setPrototypeOf(prototype, native.prototype);
}

/**
 * Gives a native object the headers of its lazy one, which the handler may have changed.
 * @template {{headers: Headers}} T @param {T} native @param {Headers} headers
 */
function withHeaders(native, headers) {
  for (const name of [...native.headers.keys()]) native.headers.delete(name);
  for (const [name, value] of headers) native.headers.append(name, value);
  return native;
}

/**
 * What a request is built from. Without stream and bytes, it has no body. One of them is called, once.
 * @typedef {{method: string, url: string, headers: () => Headers, signal: () => AbortSignal,
 *   stream?: () => ReadableStream, bytes?: () => Promise<Uint8Array>}} Source
 */

const utf8 = new TextDecoder();

export class LazyRequest {
  #source;
  /** @type {Headers | undefined} */
  #headers;
  /** @type {Request | undefined} */
  #native;
  #used = false;

  /** @param {Source} source */
  constructor(source) { this.#source = source; }

  get method() { return this.#source.method; }
  get url() { return this.#source.url; }
  get signal() { return this.#source.signal(); }
  get headers() {
    this.#headers ??= this.#source.headers();
    return this.#headers;
  }

  async text() {
    if (this.#native || this.#used || !this.#source.bytes) return this[NATIVE]().text();
    this.#used = true;
    return utf8.decode(await this.#source.bytes());
  }

  async json() { return JSON.parse(await this.text()); }

  /** @returns {Request} */
  [NATIVE]() {
    if (this.#native) return withHeaders(this.#native, this.headers);
    const { method, url, headers, signal } = this;
    const body = this.#used ? new Uint8Array(1) : this.#source.stream?.();
    const init = /** @type {RequestInit} */ ({ method, headers, signal, body, duplex: "half" });
    this.#native = new NativeRequest(url, init);
    if (this.#used) void this.#native.arrayBuffer(); // so that its body counts as used
    return this.#native;
  }
}
inherit(LazyRequest, NativeRequest);

export class LazyResponse {
  #text;
  #status;
  #headers;
  /** @type {Response | undefined} */
  #native;

  /** @param {string} text @param {number} status @param {Headers} headers */
  constructor(text, status, headers) {
    this.#text = text;
    this.#status = status;
    this.#headers = headers;
  }

  get status() { return this.#status; }
  get statusText() { return ""; }
  get ok() { return this.#status < 300; }
  get headers() { return this.#headers; }

  /** @returns {Response} */
  [NATIVE]() {
    this.#native ??= new NativeResponse(this.#text, { status: this.#status });
    return withHeaders(this.#native, this.#headers);
  }

  /**
   * Returns the body of a lazy response that nobody has touched, and otherwise undefined.
   * @param {object} response
   */
  static textOf(response) { return #text in response && !response.#native ? response.#text : undefined; }
}
inherit(LazyResponse, NativeResponse);

/**
 * Returns undefined if only the native class can tell what these arguments mean.
 * @param {unknown} text @param {any} init @param {string} type
 */
function lazyResponse(text, init, type) {
  const status = init?.status === undefined ? 200 : init.status;
  if (typeof text !== "string" || init !== undefined && typeof init !== "object" || init?.statusText ||
    !Number.isInteger(status) || status < 200 || status > 599 || [204, 205, 304].includes(status)) {
    return undefined;
  }
  const headers = new Headers(init?.headers);
  if (!headers.has("content-type")) headers.set("content-type", type);
  return new LazyResponse(text, status, headers);
}

/** @param {unknown} data @param {ResponseInit} [init] */
const json = (data, init) =>
  lazyResponse(JSON.stringify(data), init, "application/json") ?? NativeResponse.json(data, init);

/** Replaces the global classes. Their statics, their subclasses and instanceof work as before. */
export function install() {
  globalThis.Request = new Proxy(NativeRequest, {
    construct(target, args, subclass) {
      if (args[0] instanceof LazyRequest) args[0] = args[0][NATIVE]();
      return Reflect.construct(target, args, subclass);
    },
  });
  /** @type {typeof Response} */
  const proxy = new Proxy(NativeResponse, {
    construct: (target, args, subclass) =>
      subclass === proxy && lazyResponse(args[0], args[1], "text/plain;charset=UTF-8") ||
      Reflect.construct(target, args, subclass),
    get: (target, key) => {
      const value = Reflect.get(target, key);
      return value === nativeJSON ? json : value;
    },
  });
  const nativeJSON = NativeResponse.json;
  globalThis.Response = proxy;
  // Handlers compare constructors, and call them.
  LazyRequest.prototype.constructor = globalThis.Request;
  LazyResponse.prototype.constructor = proxy;
}
