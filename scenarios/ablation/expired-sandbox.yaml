name: expired-sandbox
about: rare calls at a slow site whose sandboxes expire between them
duration: 12m
warmup: 5m
scheduler: {node_timeout: 30s, prewarm_ahead: false}
learn: {trees: 2}
network: {between_zones: 15ms, heartbeat: 5s}
functions:
  - {name: resize, run: 150ms, start: 200ms, spread: .1, artifact: 100kB,
     calls: {per_s: .2}}
  - {name: lookup, count: 12, kernel: io, run: 40ms, start: 400ms, spread: .1, artifact: 100kB,
     calls: {per_s: .15}}
zones:
  - {name: site, site: true, nodes: [{count: 1, slots: 8, memory_mb: 8192, keep_alive: 20s, speed: {cpu: .25}}]}
  - {name: hub, share: 0, nodes: [{count: 1, slots: 16, memory_mb: 32768}]}
