# One function whose routes differ by a factor of 200. Its mean run time describes neither of them.
name: routes
about: one function with routes of 3 ms and 600 ms; four nodes of two slots at load 0.8
duration: 80s
warmup: 20s
learn: {publish: 100ms}
functions:
  - name: app
    start: 150ms
    spread: .1
    routes:
      - {name: health, share: .8, run: 3ms}
      - {name: report, share: .2, run: 600ms}
    calls: {per_s: 52, ramp: 5s}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 2}
