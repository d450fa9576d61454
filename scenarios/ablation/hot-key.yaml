# One customer sends more calls than one sandbox can serve, so its state is needed in several.
name: hot-key
about: one function with state for 10 affinity keys, 800 ms to load and 20 ms to run; one key has two thirds of 120 calls a second
duration: 60s
warmup: 10s
learn: {publish: 100ms}
functions:
  - name: app
    run: 20ms
    start: 150ms
    spread: .1
    state: {keep: 3, load: 800ms}
    calls: {per_s: 12, ramp: 5s, affinity: 10, affinity_zipf: 2}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 4, memory_mb: 1024}
changes:
  - {at: 20s, rate: 10}
