// Reports what a Node.js function sees, as a handler and as a fetch handler.
import fs from "node:fs";

function around(request) {
  const files = { cwd: process.cwd() };
  const attempt = (name, path, mode) => {
    try {
      fs.closeSync(fs.openSync(path.replace(/\$(\w+)/, (_, variable) => process.env[variable]), mode));
      files[name] = true;
    } catch {} // the report lacks it
  };
  for (const dir of [".", "$HOME", "$TMPDIR", "/tmp", "/dev/shm"]) attempt(`write ${dir}`, `${dir}/written`, "w");
  for (const file of ["own.txt", "/opt/layer.txt", "$RUBATO_INPUTS/notes.txt", "/etc/hosts", "/dev/urandom"]) {
    attempt(`read ${file}`, file, "r");
  }
  return { request, env: process.env, files };
}

export async function run(event, { functionName, functionVersion, invokedFunctionArn, memoryLimitInMB }) {
  return { ...around(event), context: { functionName, functionVersion, invokedFunctionArn, memoryLimitInMB } };
}

export default {
  async fetch(request, env) {
    const { method, url } = request;
    const seen = around({ method, url, headers: Object.fromEntries(request.headers), body: await request.text() });
    return Response.json({ ...seen, bindings: { GREETING: env.GREETING } });
  },
};
