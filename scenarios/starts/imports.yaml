# The imports of a new function take longer than delay_max.
name: imports
about: a function that starts in 3.5 s, 10 calls a second from its first moment; four nodes on a host of two cores
duration: 20s
learn: {publish: 100ms}
functions:
  - {name: app, run: 10ms, spread: .2, start: 3500ms, calls: {per_s: 10}}
zones:
  - name: core
    host_cores: 2
    nodes:
      - {count: 4, slots: 4, memory_mb: 2048}
