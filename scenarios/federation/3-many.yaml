# A zone opens after another has run the same functions for 44 s. There are 24 noisy functions of three
# kinds, and three classes of which each is the fastest for one kind.
name: many
about: 24 functions on three such classes
duration: 105s
warmup: 45s
learn: {publish: 100ms, exchange: 10s}
functions:
  - {name: compute, count: 8, vary: .7, zipf: .6, run: 120ms, spread: .4, start: 150ms, calls: {per_s: 24}}
  - {name: copy, count: 8, vary: .7, zipf: .6, run: 80ms, spread: .4, start: 150ms, kernel: memory, calls: {per_s: 24}}
  - {name: write, count: 8, vary: .7, zipf: .6, run: 200ms, spread: .4, start: 150ms, kernel: io, calls: {per_s: 16}}
zones:
  - name: old
    closes: 44s
    nodes: &nodes
      - {class: cpu, count: 2, memory_mb: 4096, speed: {cpu: 1, memory: .5, io: .3}}
      - {class: memory, count: 2, memory_mb: 4096, speed: {cpu: .3, memory: 1, io: .5}}
      - {class: disk, count: 2, memory_mb: 4096, speed: {cpu: .5, memory: .3, io: 1}}
  - {name: new, opens: 45s, nodes: *nodes}
