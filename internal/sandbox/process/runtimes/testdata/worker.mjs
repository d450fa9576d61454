// @ts-check
// A fetch handler with the routes of wsgi.py.
import { setTimeout } from "node:timers/promises";
import { gzipSync } from "node:zlib";

const half = new TextEncoder().encode("half");

export default {
  /** @param {Request} request @param {Record<string, string>} env */
  async fetch(request, env) {
    const url = new URL(request.url);
    switch (url.pathname) {
      case "/count": {
        let bytes = 0;
        for await (const chunk of request.body ?? []) bytes += chunk.length;
        return new Response(String(bytes));
      }
      case "/echo":
        return new Response(request.body);
      case "/endless":
        return new Response(new ReadableStream({ pull: (body) => body.enqueue(half) }));
      case "/break":
        return new Response(new ReadableStream({
          start: (body) => body.enqueue(half),
          pull: () => setTimeout(50).then(() => Promise.reject(new Error("on purpose"))),
        }));
      case "/fail":
        Promise.reject(new Error("nobody handles this"));
        throw new Error("on purpose");
      case "/gzip":
        return new Response(gzipSync("hello"), { headers: { "content-encoding": "gzip" } });
      case "/edit": { // it keeps the headers of "hello"
        const response = await fetch(`http://127.0.0.1:${env.PORT}/`);
        if (url.search === "?blob") return new Response(new Blob(["two ", "parts"]), response);
        return new Response(url.search.slice(1), response);
      }
      case "/forward": {
        const { method, headers } = request;
        const count = `http://127.0.0.1:${env.PORT}/count`;
        if (url.search === "?empty") return fetch(count, { method, headers, body: "" });
        if (url.search) return fetch(new Request(count, { method, headers, body: url.search }));
        return fetch(count, { method, headers, body: request.body });
      }
      case "/slow": {
        const pull = async (/** @type {ReadableStreamDefaultController} */ body) => {
          await setTimeout(20);
          body.enqueue(half);
          body.close();
        };
        return new Response(new ReadableStream({ pull }), { headers: { "content-length": "4" } });
      }
      case "/login":
        return new Response(null, { status: 302, headers: { location: "/", "set-cookie": "session=1" } });
      case "/relay":
        return fetch(new Request(url.search.slice(1), request));
      case "/proxy": {
        const response = await fetch(`http://127.0.0.1:${env.PORT}/gzip`, request);
        return url.search ? new Response(response.clone().body, response) : response;
      }
    }
    return new Response("hello");
  },
};
