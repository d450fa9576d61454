# Cold starts are slow, and only some of the sandboxes fit into memory. Predictions are wrong by a third.
name: noise
about: six nodes of four slots, 40 functions with cold starts of 800 ms, memory for two thirds of their sandboxes, high load, predictions off by 35 %
duration: 50s
warmup: 10s
learn: {noise: .35}
functions:
  - {name: app, count: 40, zipf: .8, memory_mb: 256, run: 60ms, spread: .3, prepare: 200ms, start: 600ms, timeout: 5m, calls: {per_s: 140, ramp: 5s}}
zones:
  - name: core
    nodes:
      - {count: 6, slots: 4, memory_mb: 1280, artifacts: 64}
