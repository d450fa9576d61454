# Each new upload passes three functions. Each writes an output of the same size, whose event starts the next one.
name: pipeline-edge
about: pipeline of three steps, edge site
duration: 8h
warmup: 1h
learn: {publish: 1s}
objects:
  - {name: uploads, count: 20000, size: 50MB, spread: 0.4}
functions:
  - {name: first, artifact: 100kB, timeout: 15m, run: 20ms, per_mb: 10ms, spread: 0.2, s3: {output: 1, next: second},
     calls: {per_s: 0.012, objects: uploads, async: 1}}
  - {name: second, artifact: 100kB, timeout: 15m, run: 20ms, per_mb: 10ms, spread: 0.2, s3: {output: 1, next: third}}
  - {name: third, artifact: 100kB, timeout: 15m, run: 20ms, per_mb: 10ms, spread: 0.2, s3: {output: 1}}
zones:
  - name: edge
    tier: edge
    nodes:
      - {count: 4, slots: 4, cores: 4, link_mbps: 25, store_rtt: 30ms, hidden: [link_mbps]}
