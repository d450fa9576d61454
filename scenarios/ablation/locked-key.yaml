name: locked-key
about: a web server whose calls of one key run one at a time, and one key has most calls
duration: 60s
warmup: 20s
learn: {publish: 200ms}
functions:
  - {name: infer, run: 80ms, spread: 0.1, start: 300ms, concurrency: 16, kernel: io,
     uses: {held: 0.5, peak: 0.6, cores: 0.05}, state: {keep: 8, load: 500ms, lock: true},
     calls: {per_s: 20, ramp: 10s, affinity: 12, affinity_zipf: 2}}
zones:
  - {name: main, nodes: [{count: 3, cores: 2, slots: 2, memory_mb: 2048, by_use: true}]}
