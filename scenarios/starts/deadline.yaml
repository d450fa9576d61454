# A new function has a deadline, and no bound of its execution is known yet.
name: deadline
about: a function that starts in 1.5 s, 10 calls a second from its first moment; four nodes on a host of two cores
duration: 20s
learn: {publish: 100ms}
functions:
  - {name: app, deadline: 10s, run: 10ms, spread: .2, start: 1500ms, calls: {per_s: 10}}
zones:
  - name: core
    host_cores: 2
    nodes:
      - {count: 4, slots: 4, memory_mb: 2048}
