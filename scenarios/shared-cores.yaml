# There are more slots than cores, so other calls on a node make a call slower. A call that waits for a busy node will
# share its cores.
name: shared-cores
about: one zone of nodes with six slots on two cores, CPU-bound functions
duration: 60s
warmup: 10s
learn: {publish: 50ms}
functions:
  - {name: hash, memory_mb: 96, run: 8ms, spread: .3, calls: {per_s: 60, payload: 20kB, payload_spread: 1, ramp: 3s}}
  - {name: solve, memory_mb: 128, run: 50ms, spread: .5, calls: {per_s: 20, ramp: 3s}}
  - {name: fetch, memory_mb: 64, run: 30ms, spread: .5, kernel: io, calls: {per_s: 40, ramp: 3s}}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 4, slots: 6, cores: 2, memory_mb: 2048, link_mbps: 1000, hidden: [link_mbps]}
