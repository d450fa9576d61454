// @ts-check
// Keeps npm from starting any process. Despite --ignore-scripts, npm 10 and older run the prepare script of a Git
// repository or a directory, which any package can depend on. Installing tarballs takes no other process.
const { ChildProcess } = require("node:child_process");

/** @typedef {{args: string[], cwd?: string}} SpawnOptions */

/** @type {(options: SpawnOptions) => unknown} */
const spawn = Reflect.get(ChildProcess.prototype, "spawn");

/**
 * @this {unknown}
 * @param {SpawnOptions} options
 * @returns {unknown}
 */
function spawnUnlessNpm(options) {
  // A version manager that starts npm loads this file, too. On Windows, a process without a console has no title.
  const isNpm = process.title.startsWith("npm") || process.argv[1]?.endsWith("npm-cli.js");
  if (!isNpm) return spawn.call(this, options);
  const command = options.args.join(" ").replace(/\/\/[^/\s]*@/g, "//");
  throw Object.assign(new Error(`a dependency needs to run "${command}"`), { code: "ENEEDSCRIPTS" });
}

Reflect.set(ChildProcess.prototype, "spawn", spawnUnlessNpm);
