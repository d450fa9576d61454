// @ts-check
// Asks a project's own Wrangler for the project's settings, and finds its workerd. It runs in the project's directory,
// and writes the type wranglerReport of worker.go to the file that its argument names.
const fs = require("node:fs");
const { createRequire } = require("node:module");
const path = require("node:path");

/**
 * Returns the path of a module as the file from sees it, or undefined.
 * @param {string} from
 * @param {string} name
 */
function find(from, name) {
  try {
    return createRequire(from).resolve(name);
  } catch {
    return undefined;
  }
}

/** @param {string} manifest is Wrangler's package.json */
async function describe(manifest) {
  const { version, bin } = require(manifest);
  if (Number.parseInt(version, 10) < 4) return { version };
  const wrangler = createRequire(manifest)("wrangler");
  // The plugin for Vite generates settings, and redirects Wrangler to them.
  const config = await wrangler.unstable_readConfig({}, { useRedirectIfAvailable: true, hideWarnings: true });
  const main = createRequire(manifest).resolve("workerd");
  const workerd = require(main);
  return {
    version,
    program: path.resolve(path.dirname(manifest), bin.wrangler),
    config,
    newestDate: workerd.compatibilityDate,
    workerd: {
      version: require(path.resolve(main, "../../package.json")).version,
      programs: {
        amd64: find(main, "@cloudflare/workerd-linux-64/bin/workerd"),
        arm64: find(main, "@cloudflare/workerd-linux-arm64/bin/workerd"),
      },
    },
  };
}

async function main() {
  const manifest = find(path.resolve("package.json"), "wrangler/package.json");
  const report = manifest ? await describe(manifest) : {};
  fs.writeFileSync(process.argv[2], JSON.stringify(report));
}

main().catch((error) => {
  console.error(error.message);
  process.exit(1);
});
