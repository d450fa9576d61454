// A Worker in the older form, which responds with the expression of its last tick.
let last = "none";
addEventListener("fetch", (event) => event.respondWith(new Response(last)));
addEventListener("scheduled", (event) => event.waitUntil(Promise.resolve().then(() => { last = event.cron; })));
