# One zone of full-size.yaml. "rubato sim run --costs" shows how much of its leader's core the decisions take.
name: region-one-zone
about: one zone of 938 busy nodes, 10,000 functions
duration: 14s
warmup: 11s
network: {heartbeat: 500ms}
learn: {every: 200, eager: 500, publish: 2s, exchange: 0s}
runtimes: {process: {prepare: 0s, start: 100ms, spread: 0.3}}
functions:
  - {name: app, count: 10000, zipf: 1.2, run: 126ms, spread: 0.3, artifact: 64kB, calls: {per_s: 9380, ramp: 2s}}
zones:
  - {name: z, opens: 3s, nodes: [{count: 938, slots: 4, memory_mb: 2048}]}
