name: cached-input
about: noisy run times on equal nodes with small caches
duration: 40s
warmup: 13s
learn: {publish: 200ms}
objects:
  - {name: files, count: 50, size: 6MB, spread: .5, zipf: .85}
functions:
  - {name: scan, artifact: 100kB, run: 200ms, per_mb: 30ms, spread: .45, start: 300ms,
     calls: {per_s: 50, objects: files, ramp: 6s}}
zones:
  - {name: core, nodes: [{count: 8, slots: 8, memory_mb: 8192, link_mbps: 2500, cache: 60MB}]}
