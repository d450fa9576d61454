# A function with few calls stays warm on one node, which becomes slow. No single call gains by a cold start elsewhere.
name: slow-node
about: two functions with two callers in all; one of the two nodes slows down to 15 %
duration: 60s
warmup: 20s
functions:
  - {name: app, count: 2, memory_mb: 128, run: 45ms, spread: .1, prepare: 80ms, start: 500ms, calls: {callers: [{at: 0s, count: 2}]}}
zones:
  - name: core
    nodes:
      - {class: a, count: 1, slots: 4, cores: 4, memory_mb: 2048}
      - {class: b, count: 1, slots: 4, cores: 4, memory_mb: 2048}
changes:
  - {at: 19s, class: a, speed: .15}
