// @ts-check
// Warns if a function with installed dependencies loads a package from elsewhere on its node, such as a global
// directory, or node_modules above its own. It looks at the CommonJS modules that are loaded, and hooks into nothing.
const fs = require("node:fs");
const path = require("node:path");

const MAX_NAMES = 5; // in the warning; further ones are left out
const env = process.env;
const own = [env.LAMBDA_TASK_ROOT ?? ".", env.RUBATO_OPT, env.TMPDIR, __dirname].flatMap((dir) =>
  dir && fs.existsSync(dir) ? [fs.realpathSync(dir) + path.sep] : []);
let warned = false;

// check warns once for each process.
exports.check = () => {
  if (warned) return;
  const files = Object.keys(require.cache).filter((file) => !own.some((dir) => file.startsWith(dir)));
  const names = new Set(files.flatMap((file) =>
    /^.*\/(?:node_modules|\.node_modules|node|nodejs)\/((?:@[^/]+\/)?[^/]+)/.exec(file)?.[1] ?? []));
  warned = names.size > 0;
  if (!warned) return;
  process.stderr.write(`rubato: warning: the function imports ${[...names].slice(0, MAX_NAMES).join(", ")} from this ` +
    "machine, not from its dependencies. Other nodes may lack that: add it to package.json\n");
};
