// node visit.mjs PACKAGE "METHOD URL HEADER:VALUE"... prints a line for each response of the package's front.mjs.
import fs from "node:fs";
import path from "node:path";

const [dir, ...requests] = process.argv.slice(2);
const { default: front } = await import(path.join(dir, "front.mjs"));
const env = {
  SITE: JSON.parse(fs.readFileSync(path.join(dir, "site.json"))),
  FILES: { fetch: async (url) => new Response(fs.readFileSync(path.join(dir, "assets", new URL(url).pathname))) },
  WORKER: {
    fetch: async () => new Response("worker"),
    scheduled: async ({ cron }) => ({ outcome: cron === "fail" ? "exception" : "ok" }),
  },
};
for (const text of requests) {
  const [method, target, ...fields] = text.split(" ");
  const url = target.startsWith("/") ? `http://localhost${target}` : target;
  const request = new Request(url, { method, headers: fields.map((field) => field.split(":")) });
  const response = await front.fetch(request, env);
  const { headers } = response;
  const isUncached = (headers.get("cache-control") ?? "no-store") === "no-store";
  const custom = headers.has("x-a") && isUncached ? `x-a=${headers.get("x-a")}` : "";
  const parts = [response.status, headers.get("location"), (await response.text()).trim(), custom];
  console.log(parts.filter(Boolean).join(" "));
}
