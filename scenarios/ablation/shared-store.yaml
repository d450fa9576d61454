name: shared-store
about: a busy zone whose store is slower than one node's link; each copy of an object delays all downloads
duration: 50s
warmup: 22s
learn: {publish: 200ms}
objects: [{name: scans, count: 120, size: 6MB, spread: 0.5, zipf: 0.9}]
functions:
  - {name: read, run: 2s, spread: 0.6, start: 250ms, memory_mb: 256, s3: {},
     calls: {per_s: 25, ramp: 20s, objects: scans}}
zones:
  - name: main
    store_mbps: 400
    nodes: [{count: 20, cores: 8, slots: 8, memory_mb: 8192, cache: 60MB, link_mbps: 1000, hidden: [link_mbps]}]
