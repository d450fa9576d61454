# A rare call needs nearly a whole node, and small calls keep every node busy.
name: large-call
about: four nodes of 1 GB at load 0.85, with calls of 128 MB; a call of 900 MB every 5 s
duration: 60s
warmup: 10s
learn: {publish: 100ms}
functions:
  - {name: small, count: 4, memory_mb: 128, run: 200ms, spread: .3, calls: {per_s: 135, ramp: 5s}}
  - {name: large, memory_mb: 900, run: 300ms, spread: .2, calls: {per_s: .2}}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 8, memory_mb: 1024}
