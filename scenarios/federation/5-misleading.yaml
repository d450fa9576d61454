# A zone opens after another has run the same functions for 44 s. The zones use the same names for
# opposite hardware, so what the new zone borrows about classes is wrong.
name: misleading
about: swapped class names
duration: 105s
warmup: 45s
learn: {publish: 100ms, exchange: 10s}
objects: [{name: inputs, count: 60, size: 3MB, spread: .5, zipf: .9}]
functions:
  - {name: api, count: 12, vary: 1, zipf: .9, run: 40ms, spread: .2, start: 300ms, calls: {per_s: 40}}
  - {name: scan, count: 3, vary: .5, zipf: .5, run: 10ms, per_mb: 15ms, spread: .2, kernel: memory, calls: {per_s: 15, objects: inputs}}
zones:
  - name: old
    closes: 44s
    nodes:
      - {class: a, count: 3, link_mbps: 600, memory_mb: 4096}
      - {class: b, count: 3, link_mbps: 600, memory_mb: 4096, speed: {cpu: .5, memory: .4}}
  - name: new
    opens: 45s
    nodes:
      - {class: b, count: 3, link_mbps: 600, memory_mb: 4096}
      - {class: a, count: 3, link_mbps: 600, memory_mb: 4096, speed: {cpu: .5, memory: .4}}
