# Each call reads one of 50 files. They fit into the caches of the zone, but not into that of one node.
name: files-edge
about: repeated reads of 50 MB, edge site
duration: 3h
warmup: 1h
learn: {publish: 1s}
objects:
  - {name: files, count: 50, size: 50MB, spread: 0.3, zipf: 0.5}
functions:
  - {name: read, artifact: 100kB, timeout: 15m, run: 20ms, per_mb: 4ms, spread: 0.2, s3: {},
     calls: {per_s: 0.08, objects: files}}
zones:
  - name: edge
    tier: edge
    nodes:
      - {count: 4, slots: 4, cores: 4, link_mbps: 25, store_rtt: 30ms, hidden: [link_mbps]}
