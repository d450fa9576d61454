name: few-cores-step
about: a step of load on a node whose other cores are idle
duration: 50s
warmup: 20s
learn: {publish: 200ms}
uses: {held: .3, peak: .5}
functions:
  - {name: app, artifact: 1MB, memory_mb: 128, run: 100ms, spread: .2, start: 3s,
     calls: {per_s: .25, timer: true}}
changes:
  - {at: 20s, rate: 160}
zones:
  - {name: core, nodes: [{count: 1, slots: 16, cores: 8, memory_mb: 8192, by_use: true}]}
