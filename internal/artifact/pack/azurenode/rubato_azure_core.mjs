// @ts-check
// The package @azure/functions reaches Azure's worker through a module named @azure/functions-core, which the worker
// provides. This file provides it instead. The application registers its functions and hooks there, and the package
// registers its programming model, which converts a trigger's data into arguments and a result into outputs.
import { randomBytes, randomUUID } from "node:crypto";
import Module from "node:module";
import path from "node:path";
import { pathToFileURL } from "node:url";

/**
 * @typedef {{type: string, direction: string, route?: string, methods?: string[], authLevel?: string}} Binding
 * @typedef {{name: string, bindings: Record<string, Binding>}} Metadata
 * @typedef {(...args: unknown[]) => unknown} Callback
 *
 * @typedef {object} InvocationModel
 * @property {() => Promise<{context: unknown, inputs: unknown[]}>} getArguments
 * @property {(context: unknown, inputs: unknown[], callback: Callback) => Promise<unknown>} invokeFunction
 * @property {(context: unknown, result: unknown) => Promise<Outputs>} getResponse
 *
 * @typedef {object} ProgrammingModel
 * @property {(state: object) => InvocationModel} getInvocationModel
 * @property {(capabilities: object) => Promise<{HttpUri?: string}>} [getCapabilities]
 *
 * @typedef {{http?: import("./rubato_azure_http.mjs").HttpOutput}} Output
 * @typedef {{returnValue?: Output, outputData?: {data?: Output}[]}} Outputs
 */

/** @type {ProgrammingModel} */
let model;
/** @type {Set<AzureFunction>} */
const functions = new Set();
/** @type {Set<{name: string, callback: Callback}>} */
const hooks = new Set();
/** @type {Set<Promise<unknown>>} */
const running = new Set();
const appHookData = {};

/** @param {string} name */
const hooksNamed = (name) => [...hooks].filter((hook) => hook.name === name).map((hook) => hook.callback);

/**
 * @param {string} name
 * @param {object} context
 */
async function runHooks(name, context) {
  for (const hook of hooksNamed(name)) await hook(context);
}

/**
 * @param {string} level
 * @param {string} category
 * @param {string} message
 * @param {unknown} [invocationContext]
 */
function log(level, category, message, invocationContext) {
  const entry = { level, category, message, invocationContext, hookData: {}, appHookData };
  for (const hook of hooksNamed("log")) hook(entry); // it may change the entry
  if (entry.level !== "trace" && entry.level !== "debug" && entry.level !== "none") console.log(entry.message);
}

/**
 * Azure gives each invocation a trace, and begins one that is not sampled if the caller has none.
 * @param {Headers} [headers]
 */
function traceContextOf(headers) {
  const hex = (/** @type {number} */ bytes) => randomBytes(bytes).toString("hex");
  const traceParent = headers?.get("traceparent") ?? `00-${hex(16)}-${hex(8)}-00`;
  return { traceParent, traceState: headers?.get("tracestate") ?? "", attributes: {} };
}

export class AzureFunction {
  /**
   * @param {Metadata} metadata
   * @param {Callback} callback
   */
  constructor(metadata, callback) {
    this.metadata = metadata;
    this.callback = callback;
    this.name = metadata.name;
    const bindings = Object.entries(metadata.bindings);
    this.bindingTypes = bindings.map(([, binding]) => binding.type);
    const [name, trigger] = bindings.find(([, binding]) => /trigger$/i.test(binding.type)) ?? bindings[0];
    this.triggerName = name;
    this.trigger = trigger;
  }

  /**
   * Runs the function with its hooks, and returns its outputs. It throws what the function throws.
   * @param {{id?: string, data: object, triggerMetadata?: object, fallback?: object, headers?: Headers}} call
   */
  invoke({ id = randomUUID(), data, triggerMetadata = {}, fallback, headers }) {
    const inputData = [{ name: this.triggerName, data }];
    const outputs = this.run(id, { inputData, triggerMetadata, traceContext: traceContextOf(headers) }, fallback);
    /** @type {Promise<unknown>} */
    const settled = outputs.catch(() => {}).then(() => running.delete(settled));
    running.add(settled);
    return outputs;
  }

  /**
   * @param {string} invocationId
   * @param {object} request
   * @param {object} [fallback] replaces a missing result
   */
  async run(invocationId, request, fallback) {
    /** @type {unknown} */
    let invocationContext;
    const state = {
      invocationId,
      request,
      metadata: this.metadata,
      state: "preInvocationHooks",
      log: (/** @type {string} */ level, /** @type {string} */ category, /** @type {string} */ message) =>
        log(level, category, message, invocationContext),
    };
    const invocation = model.getInvocationModel(state);
    const { context, inputs } = await invocation.getArguments();
    invocationContext = context;

    const before = { hookData: {}, appHookData, invocationContext, inputs, functionCallback: this.callback };
    await runHooks("preInvocation", before);
    state.state = "invocation";
    const after = { ...before, result: /** @type {unknown} */ (null), error: /** @type {unknown} */ (null) };
    try {
      after.result = await invocation.invokeFunction(context, before.inputs, before.functionCallback);
    } catch (error) {
      after.error = error ?? new Error(`${this.name} failed`);
    }
    state.state = "postInvocationHooks";
    await runHooks("postInvocation", after);
    if (after.error) throw after.error;
    return invocation.getResponse(context, after.result ?? fallback);
  }
}

/**
 * @template T
 * @param {Set<T>} registry
 * @param {T} item
 */
function register(registry, item) {
  registry.add(item);
  return { dispose: () => registry.delete(item) };
}

const core = {
  log,
  getProgrammingModel: () => model,
  /** @param {ProgrammingModel} replacement */
  setProgrammingModel(replacement) {
    model = replacement;
  },
  /**
   * @param {Metadata} metadata
   * @param {Callback} callback
   */
  registerFunction: (metadata, callback) => register(functions, new AzureFunction(metadata, callback)),
  /**
   * @param {string} name
   * @param {Callback} callback
   */
  registerHook: (name, callback) => register(hooks, { name, callback }),
};

/**
 * Loads the application, and runs its appStart hooks.
 * @param {string[]} files
 */
export async function load(files) {
  const nodeRequire = Module.prototype.require;
  /** @param {string} name */
  Module.prototype.require = function (name) {
    return name === "@azure/functions-core" ? core : nodeRequire.call(this, name);
  };
  for (const file of files) await import(pathToFileURL(path.resolve(file)).href);
  const hookData = {}; // appStart and appTerminate share it
  await runHooks("appStart", { hookData, appHookData, functionAppDirectory: process.cwd() });
  if (functions.size === 0) {
    throw new Error(`${files.join(", ")}: no function is registered with @azure/functions 4. To run a web server, ` +
      `deploy with --command "node ${files[0]}"`);
  }
  const capabilities = await model.getCapabilities?.({});
  return {
    functions: [...functions],
    /** With enableHttpStream, the package runs an HTTP server of its own at this URL. */
    streamURL: capabilities?.HttpUri,
    async terminate() {
      await Promise.all(running);
      await runHooks("appTerminate", { hookData, appHookData });
    },
  };
}
