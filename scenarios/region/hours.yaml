# A scaled-down region over hours, with the default keep-alive of one hour. It shows what home zones do for cold starts
# and memory. Its nodes have many slots, so that one function fills as little of a zone as in a real region.
name: region-hours
about: 16 zones of one region; one loses its leader, and one is lost
duration: 3h
warmup: 70m
network: {between_zones: 500us, heartbeat: 5s}
scheduler: {node_timeout: 16s, home_zones: true}
learn: {every: 50, eager: 500, publish: 10s, exchange: 0s}
runtimes: {process: {prepare: 0s, start: 800ms, spread: 0.3}}
functions:
  - {name: app, count: 300, zipf: 2, vary: 1, run: 126ms, spread: 0.3, artifact: 64kB, calls: {per_s: 10}}
zones:
  - {name: z, count: 16, region: eu, nodes: [{count: 1, slots: 1024, memory_mb: 524288, artifacts: 1024}]}
outages: [{at: 90m, zone: z-0}, {at: 120m, zone: z-5, lost: true}]
