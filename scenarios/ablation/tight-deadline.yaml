# One function with a deadline shares an overloaded zone with two that have none.
name: tight-deadline
about: 16 slots, three functions of about 50 ms, one with a deadline of 250 ms; load 0.7, with peaks of 1.4
duration: 70s
warmup: 10s
learn: {publish: 100ms}
functions:
  - {name: api, memory_mb: 128, deadline: 250ms, run: 50ms, spread: .3, calls: {per_s: 60, ramp: 5s}}
  - {name: batch, count: 2, memory_mb: 128, run: 50ms, vary: .2, spread: .3, calls: {per_s: 160, ramp: 5s}}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 4, memory_mb: 2048}
changes:
  - {at: 20s, rate: 2}
  - {at: 24s, rate: .5}
  - {at: 40s, rate: 2}
  - {at: 44s, rate: .5}
  - {at: 60s, rate: 2}
  - {at: 64s, rate: .5}
