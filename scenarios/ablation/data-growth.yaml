name: data-growth
about: a short function with a slow start, whose inputs fit only into the caches of several nodes
duration: 180s
warmup: 90s
learn: {publish: 200ms}
objects: [{name: tiles, count: 40, size: 10MB, spread: 0.3, zipf: 0.6}]
functions:
  - {name: render, run: 20ms, spread: 0.2, start: 2s, memory_mb: 128, calls: {per_s: 5, ramp: 10s, objects: tiles}}
zones:
  - name: main
    nodes: [{count: 8, cores: 4, slots: 4, memory_mb: 2048, cache: 80MB, link_mbps: 1000, hidden: [link_mbps]}]
