# A cold start takes twenty to fifty times as long as a call, and not all sandboxes fit into memory. So evictions and
# cold starts matter most.
name: init-heavy
about: one zone, 70 functions of two runtimes, memory for only some of their sandboxes
duration: 60s
warmup: 10s
learn: {publish: 50ms}
scheduler: {max_waiting: 1000}
runtimes:
  process: {prepare: 300ms, start: 1200ms, spread: .4}
  wasm: {prepare: 2500ms, start: 5ms, spread: .3}
functions:
  - name: api
    count: 50
    vary: .8
    zipf: .8
    artifact: 20MB
    memory_mb: 256
    run: 70ms
    spread: .4
    calls: {per_s: 60, payload: 5kB, payload_spread: 1, burst: 4, burst_for: 1s, burst_every: 10s, ramp: 5s}
  - name: module
    count: 20
    vary: .6
    zipf: .6
    runtime: wasm
    artifact: 3MB
    memory_mb: 128
    run: 50ms
    spread: .3
    calls: {per_s: 30, ramp: 5s}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 12, slots: 4, cores: 4, memory_mb: 1280, artifacts: 24, link_mbps: 1000,
         store_rtt: 1ms, drift: .05, hidden: [link_mbps]}
