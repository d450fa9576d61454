# New functions get many calls at once, before anything is known about them.
name: burst
about: four nodes of four cores; functions that start in 0.7 to 5 s, each with 8 callers from its first moment
duration: 40s
learn: {publish: 100ms}
functions:
  - {name: module, runtime: wasm, run: 10ms, spread: .2, prepare: 700ms, start: 5ms, calls: {callers: [{at: 0s, count: 8}, {at: 5s, count: 0}], think: 2s}}
  - {name: api, deadline: 3s, run: 10ms, spread: .2, start: 1s, calls: {callers: [{at: 10s, count: 8}, {at: 15s, count: 0}], think: 2s}}
  - {name: model, run: 20ms, spread: .2, start: 5s, calls: {callers: [{at: 20s, count: 8}, {at: 30s, count: 0}], think: 2s}}
zones:
  - name: core
    nodes:
      - {count: 4, slots: 4, cores: 4, memory_mb: 2048}
