# State per customer. A sandbox keeps the state of its last three keys, and needs 800 ms to load another one. The zone
# has memory for 16 sandboxes, so all 30 keys fit if each is held about once.
name: keys
about: one function with state for 30 affinity keys, 800 ms to load and 20 ms to run; four nodes
duration: 90s
warmup: 30s
learn: {publish: 100ms}
functions:
  - name: app
    deadline: 2s
    run: 20ms
    start: 150ms
    spread: .1
    state: {keep: 3, load: 800ms}
    calls: {per_s: 12, ramp: 5s, affinity: 30, affinity_zipf: 1}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 4, memory_mb: 1024}
