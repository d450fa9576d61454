name: few-cores-tail
about: computing calls with a heavy tail, and two slots for each core
duration: 60s
warmup: 20s
learn: {publish: 200ms}
uses: {held: .3, peak: .5}
functions:
  - {name: app, artifact: 100kB, run: 150ms, spread: 1.1, start: 20ms, prepare: 5ms,
     calls: {per_s: 24, ramp: 5s}}
zones:
  - {name: core, nodes: [{count: 6, slots: 4, cores: 2, memory_mb: 4096, by_use: true}]}
