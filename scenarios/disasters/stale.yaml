# Reports are late, so each slot seems busy for too long. Therefore the zone has many more slots than it needs.
name: stale
about: sixteen nodes of sixteen slots, ten functions of 50 ms with a cold start of 300 ms, 8 calls per second, all reports late
duration: 90s
warmup: 30s
# The first late report follows a gap of 20 s. After half of node_timeout, a silent node would get no calls.
scheduler: {node_timeout: 45s}
functions:
  - {name: app, count: 10, memory_mb: 128, run: 50ms, spread: .3, prepare: 100ms, start: 200ms, calls: {per_s: 8}}
zones:
  - name: core
    nodes:
      - {count: 16, slots: 16, memory_mb: 4096}
