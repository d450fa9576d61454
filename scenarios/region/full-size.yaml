# A region at its full size, for "rubato sim run --costs": 30,016 nodes with 10 calls per second each. It is too short
# to say anything about cold starts. Calls begin when the zones have their first plan.
name: region-full-size
about: 32 zones of 938 busy nodes, 10,000 functions
duration: 14s
warmup: 11s
network: {between_zones: 500us, heartbeat: 500ms}
learn: {every: 200, eager: 500, publish: 2s, exchange: 0s}
runtimes: {process: {prepare: 0s, start: 100ms, spread: 0.3}}
functions:
  - {name: app, count: 10000, zipf: 1.2, run: 126ms, spread: 0.3, artifact: 64kB, calls: {per_s: 300160, ramp: 2s}}
zones:
  - {name: z, count: 32, region: eu, opens: 3s, nodes: [{count: 938, slots: 4, memory_mb: 2048}]}
