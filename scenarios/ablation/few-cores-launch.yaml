name: few-cores-launch
about: a busy new function on nodes with three slots for each core
duration: 30s
learn: {publish: 200ms}
uses: {held: .3, peak: .5}
functions:
  - {name: app, artifact: 1MB, memory_mb: 128, run: 200ms, spread: .3, start: 4s,
     calls: {per_s: 25}}
zones:
  - {name: core, nodes: [{count: 2, slots: 12, cores: 4, memory_mb: 8192, by_use: true}]}
