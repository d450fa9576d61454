# Timers of common periods beside functions that are called at random. Memory holds about half of all sandboxes.
name: timers
about: 80 timers and 120 functions with random calls, for 3 hours after a warm-up of 3; memory for half of them
duration: 6h
warmup: 3h
learn: {every: 50, eager: 500, publish: 10s, exchange: 0s}
network: {heartbeat: 2s}
scheduler: {node_timeout: 7s}
runtimes:
  process: {prepare: 0s, start: 800ms, spread: 0.3}
functions:
  - {name: every-2m, count: 5, memory_mb: 128, run: 300ms, vary: 1, calls: {per_s: 0.0416666667, timer: true}}
  - {name: every-5m, count: 25, memory_mb: 256, run: 300ms, vary: 1, calls: {per_s: 0.0833333333, timer: true}}
  - {name: every-15m, count: 20, memory_mb: 128, run: 300ms, vary: 1, calls: {per_s: 0.0222222222, timer: true}}
  - {name: hourly, count: 30, memory_mb: 256, run: 1s, vary: 1, calls: {per_s: 0.0083333333, timer: true}}
  - {name: random, count: 80, zipf: 1, memory_mb: 128, run: 200ms, vary: 1, spread: 0.3, calls: {per_s: 0.15}}
  - name: sessions
    count: 40
    zipf: 0.7
    memory_mb: 256
    start: 2s
    run: 200ms
    spread: 0.3
    calls: {per_s: 0.06, burst: 40, burst_for: 4m, burst_every: 90m}
zones:
  - name: core
    nodes:
      - {count: 2, slots: 16, memory_mb: 2900, artifacts: 256}
