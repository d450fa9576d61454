# If each free slot goes to the oldest call, its caller leaves before the result. The retries then keep the zone down.
name: spike
about: capacity for 8 calls per second; 6 arrive, and 24 for 12 s; callers hang up after 4 s, and make 3 attempts
duration: 102s
warmup: 20s
learn: {publish: 200ms}
functions:
  - {name: shop, memory_mb: 128, start: 1s, run: 1s, spread: 0.1, kernel: io,
     calls: {per_s: 6, ramp: 10s, hang_up: 4s, attempts: 3}}
zones:
  - name: core
    nodes:
      - {count: 2, slots: 4, memory_mb: 512, by_use: true}
changes: [{at: 30s, rate: 4}, {at: 42s, rate: 0.25}]
