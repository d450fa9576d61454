# Short functions that are nearly always warm, on equal nodes. Delays cannot gain anything here, and should not lose
# anything.
name: light
about: one zone of four identical nodes, run times of milliseconds
duration: 30s
warmup: 5s
learn: {publish: 100ms}
functions:
  - name: ping
    memory_mb: 64
    run: 2ms
    spread: .2
    kernel: io
    calls: {per_s: 150, ramp: 3s}
  - name: auth
    memory_mb: 64
    run: 6ms
    spread: .3
    calls: {per_s: 100, payload: 2kB, payload_spread: .5, ramp: 3s}
  - name: resize
    memory_mb: 128
    run: 3ms
    per_mb: 40ms
    spread: .2
    calls: {per_s: 50, payload: 150kB, payload_spread: .8, ramp: 3s}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 4, slots: 2, cores: 2, memory_mb: 1024, link_mbps: 2000, hidden: [link_mbps]}
