# A number in the payload sets the run time, from 5 to 800 ms. Long calls belong on the fast nodes.
name: arguments
about: one function whose run time follows a number in the payload; two fast nodes and two three times slower
duration: 90s
warmup: 30s
learn: {publish: 100ms}
functions:
  - name: app
    start: 150ms
    spread: .1
    routes:
      - {name: compute, number: {min: 50, max: 8000, per_unit: 100us}}
    calls: {per_s: 27, ramp: 5s}
zones:
  - name: core
    nodes:
      - {class: fast, count: 2, slots: 2}
      - {class: slow, count: 2, slots: 2, speed: {cpu: .333}}
