# one-zone.yaml with calls that cost more to decide: half of them have an input, and the others an affinity key.
name: region-one-zone-state
about: one zone of 938 busy nodes, 10,000 functions with inputs or keys
duration: 14s
warmup: 11s
network: {heartbeat: 500ms}
learn: {every: 200, eager: 500, publish: 2s, exchange: 0s}
runtimes: {process: {prepare: 0s, start: 100ms, spread: 0.3}}
objects:
  - {name: files, count: 20000, size: 400kB, spread: 1, zipf: 0.9}
functions:
  - {name: reader, count: 5000, zipf: 1.2, run: 126ms, spread: 0.3, artifact: 64kB,
     calls: {per_s: 4690, ramp: 2s, objects: files}}
  - {name: keyed, count: 5000, zipf: 1.2, run: 106ms, spread: 0.3, artifact: 64kB, state: {keep: 8, load: 50ms},
     calls: {per_s: 4690, ramp: 2s, affinity: 1000, affinity_zipf: 1}}
zones:
  - {name: z, opens: 3s, nodes: [{count: 938, slots: 4, memory_mb: 2048}]}
