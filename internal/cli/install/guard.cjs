// @ts-check
// Keeps npm and Yarn from starting any process. Despite --ignore-scripts, Yarn and npm 10 and older run the prepare
// script of a Git repository or a directory, which any package can depend on. Installing tarballs takes no other
// process.
const { ChildProcess } = require("node:child_process");

/** @typedef {{args: string[], cwd?: string}} SpawnOptions */

/** @type {(options: SpawnOptions) => unknown} */
const spawn = Reflect.get(ChildProcess.prototype, "spawn");

/**
 * @this {unknown}
 * @param {SpawnOptions} options
 * @returns {unknown}
 */
function spawnUnlessGuarded(options) {
  // A version manager that starts npm loads this file, too. On Windows, a process without a console has no title.
  const guarded = process.title.startsWith("npm") || /(npm-cli\.js|\byarn(\.js)?)$/.test(process.argv[1] ?? "");
  if (!guarded) return spawn.call(this, options);
  const command = options.args.join(" ").replace(/\/\/[^/\s]*@/g, "//");
  throw Object.assign(new Error(`a dependency needs to run "${command}"`), { code: "ENEEDSCRIPTS" });
}

Reflect.set(ChildProcess.prototype, "spawn", spawnUnlessGuarded);
