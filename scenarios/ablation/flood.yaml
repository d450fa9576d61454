# The callers of one function keep the zone full, while those of two others become more.
name: flood
about: 16 slots and 24 callers of one function; two other functions with 1, and then 16 callers
duration: 24s
warmup: 4s
learn: {publish: 100ms}
functions:
  - {name: flood, memory_mb: 64, run: 100ms, spread: .2, calls: {callers: [{at: 0s, count: 24}]}}
  - {name: light, memory_mb: 64, run: 20ms, spread: .2, calls: {callers: [{at: 4s, count: 1}, {at: 8s, count: 16}, {at: 14s, count: 0}]}}
  - {name: heavy, memory_mb: 256, start: 1500ms, run: 20ms, spread: .2, calls: {callers: [{at: 14s, count: 1}, {at: 18s, count: 16}]}}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 4, cores: 4, memory_mb: 2048}
