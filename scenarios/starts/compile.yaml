# A new WebAssembly module compiles for longer than delay_max.
name: compile
about: a module that compiles in 3.5 s, 10 calls a second from its first moment; four nodes on a host of two cores
duration: 20s
learn: {publish: 100ms}
functions:
  - {name: app, runtime: wasm, run: 10ms, spread: .2, prepare: 3500ms, start: 5ms, calls: {per_s: 10}}
zones:
  - name: core
    host_cores: 2
    nodes:
      - {count: 4, slots: 4, memory_mb: 2048}
