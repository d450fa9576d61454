// @ts-check
// Request and Response objects that build the native ones only when a handler needs more than a method, a URL, headers
// and a text body. A native one costs more than all the rest of a small request: it has a stream and an AbortSignal.
//
// A lazy object has the native prototype, and its state in the property STATE. Unlike a private field, that is also
// found through a Proxy or Object.create. The members of the native prototypes are wrapped to look for it.
import { types } from "node:util";

const { Request: NativeRequest, Response: NativeResponse } = globalThis;

const STATE = Symbol("lazy");
// Object.assign copies the state of a native object where that is in symbol properties, as in Node.js 20.
const enumerable = Object.getOwnPropertySymbols(new NativeResponse()).length > 0;

/** @param {{prototype: object}} native @param {RequestState | ResponseState} value */
const create = ({ prototype }, value) =>
  Object.defineProperty(Object.create(prototype), STATE, { value, enumerable, configurable: true, writable: true });

/**
 * Gives a wrapper the name and length of the function that it replaces.
 * @template {Function} T @param {T} wrapper @param {Function} original
 */
const named = (wrapper, { name, length }) =>
  Object.defineProperties(wrapper, { name: { value: name }, length: { value: length } });

/**
 * Makes the members of a native class accept lazy objects. Those that the state's class lacks build the native object.
 * @param {{prototype: object}} native @param {{prototype: object}} stateClass
 */
function acceptLazy({ prototype }, stateClass) {
  for (const key of Reflect.ownKeys(prototype)) {
    const descriptor = Object.getOwnPropertyDescriptor(prototype, key) ?? {};
    const kind = descriptor.get ? "get" : "value", original = descriptor[kind];
    if (key === "constructor" || typeof original !== "function") continue;
    const shortcut = Object.getOwnPropertyDescriptor(stateClass.prototype, key)?.[kind];
    const { member } = { // a method, so that it is no constructor
      /** @this {any} @param {unknown[]} args */
      member(...args) {
        const state = this?.[STATE];
        return state && shortcut ? shortcut.call(state) : original.apply(state?.native() ?? this, args);
      },
    };
    Object.defineProperty(prototype, key, { [kind]: named(member, original) });
  }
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
const nativeText = NativeRequest.prototype.text;

// The states have no private fields either, because a Proxy may wrap the values of its target.
class RequestState {
  /** @type {Headers | undefined} */
  builtHeaders;
  /** @type {Request | undefined} */
  built;
  used = false;

  /** @param {Source} source */
  constructor(source) { this.source = source; }

  get method() { return this.source.method; }
  get url() { return this.source.url; }
  get signal() { return this.source.signal(); }
  get headers() {
    this.builtHeaders ??= this.source.headers();
    return this.builtHeaders;
  }

  async text() {
    if (this.built || this.used || !this.source.bytes) return nativeText.call(this.native());
    this.used = true;
    return utf8.decode(await this.source.bytes());
  }

  async json() { return JSON.parse(await this.text()); }

  /** @returns {Request} */
  native() {
    if (this.built) return withHeaders(this.built, this.headers);
    const { method, url, headers, signal } = this;
    const body = this.used ? new Uint8Array(1) : this.source.stream?.();
    // A handler that forwards the request must pass a redirect and its cookies on to the visitor.
    const init = /** @type {RequestInit} */ ({ method, headers, signal, body, duplex: "half", redirect: "manual" });
    this.built = new NativeRequest(url, init);
    if (this.used) void nativeText.call(this.built); // so that its body counts as used
    return this.built;
  }
}

/** @param {Source} source @returns {Request} */
export const lazyRequest = (source) => create(NativeRequest, new RequestState(source));

class ResponseState {
  /** @type {Response | undefined} */
  built;

  /** @param {{text: string, status: number, headers: Headers}} source */
  constructor(source) { this.source = source; }

  get status() { return this.source.status; }
  get statusText() { return ""; }
  get ok() { return this.status < 300; }
  get headers() { return this.source.headers; }

  /** @returns {Response} */
  native() {
    this.built ??= new NativeResponse(this.source.text, { status: this.status });
    return withHeaders(this.built, this.headers);
  }
}

/**
 * Returns the body of a lazy response, or undefined if it may have been read or overridden.
 * @param {any} response @returns {string | undefined}
 */
export function textOf(response) {
  const plain = !types.isProxy(response) && Object.getPrototypeOf(response) === NativeResponse.prototype &&
    !Object.hasOwn(response, "body");
  return plain && !response[STATE]?.built ? response[STATE]?.source.text : undefined;
}

/**
 * Returns undefined if only the native class can tell what these arguments mean.
 * @param {unknown} text @param {any} init @param {string} type
 */
function lazyResponse(text, init, type) {
  const status = init?.status === undefined ? 200 : init.status;
  if (typeof text !== "string" || init !== undefined && typeof init !== "object" ||
    init?.statusText !== undefined && init.statusText !== "" ||
    !Number.isInteger(status) || status < 200 || status > 599 || [204, 205, 304].includes(status)) {
    return undefined;
  }
  const headers = new Headers(init?.headers);
  if (!headers.has("content-type")) headers.set("content-type", type);
  return create(NativeResponse, new ResponseState({ text, status, headers }));
}

/** The requests whose body is no stream, so that fetch knows its length. @type {WeakSet<object>} */
export const withWholeBody = new WeakSet();

/** Replaces the global classes. Their prototypes, statics and subclasses stay the native ones. */
export function install() {
  acceptLazy(NativeRequest, RequestState);
  acceptLazy(NativeResponse, ResponseState);
  globalThis.Request = new Proxy(NativeRequest, {
    construct(target, args, subclass) {
      const [input, init] = args;
      if (input instanceof target) args[0] = Reflect.get(input, STATE)?.native() ?? input;
      if (init?.body instanceof ReadableStream && !init.duplex) { // of all runtimes, only Node.js asks for it
        args[1] = new Proxy(init, { get: (options, name) => name === "duplex" ? "half" : options[name] });
      }
      const request = Reflect.construct(target, args, subclass);
      const isWhole = init?.body || init?.body === "" ? !init.body[Symbol.asyncIterator] : withWholeBody.has(input);
      if (isWhole) withWholeBody.add(request);
      return request;
    },
  });
  /** @type {typeof Response} */
  const proxy = new Proxy(NativeResponse, {
    construct(target, args, subclass) {
      const [body, init] = args;
      const lazy = subclass === proxy && lazyResponse(body, init, "text/plain;charset=UTF-8");
      if (lazy) return lazy;
      const response = Reflect.construct(target, args, subclass);
      // A Blob of several parts is sent as a stream, which would keep the length of an unedited body.
      if (body instanceof Blob && body.size > 0 && response.headers.has("content-length")) {
        response.headers.set("content-length", String(body.size));
      }
      return response;
    },
  });
  globalThis.Response = proxy;
  NativeRequest.prototype.constructor = globalThis.Request;
  NativeResponse.prototype.constructor = proxy;
  const nativeJSON = NativeResponse.json;
  /** @type {typeof nativeJSON} */
  const json = (data, init) => lazyResponse(JSON.stringify(data), init, "application/json") ?? nativeJSON(data, init);
  NativeResponse.json = named(json, nativeJSON);
}
