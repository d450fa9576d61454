# Some of everything: large inputs, slow starts, light functions, deadlines, different
# nodes.
name: mixed
about: one zone of eight nodes of three classes, eight functions, drifting speeds, rare crashes
duration: 60s
warmup: 10s
learn: {publish: 50ms}
scheduler: {max_waiting: 1000}
objects:
  - {name: books, count: 80, size: 5MB, spread: .4, zipf: .9}
  - {name: photos, count: 200, size: 600kB, spread: .6, zipf: .8}
runtimes:
  process: {prepare: 15ms, start: 90ms, spread: .3}
  wasm: {prepare: 600ms, start: 4ms, spread: .2}
functions:
  - {name: wordcount, memory_mb: 192, run: 3ms, per_mb: 17ms, spread: .15, kernel: memory, calls: {per_s: 6, objects: books, ramp: 5s}}
  - {name: gzip, memory_mb: 192, deadline: 1500ms, run: 2ms, per_mb: 14ms, spread: .15, calls: {per_s: 2.5, objects: books, ramp: 5s}}
  - {name: thumbnail, memory_mb: 192, deadline: 500ms, run: 12ms, per_mb: 30ms, spread: .25, calls: {per_s: 7.5, objects: photos, ramp: 5s}}
  - {name: matmul, memory_mb: 128, run: 30ms, spread: .1, calls: {per_s: 10, ramp: 5s}}
  - {name: htmlrender, runtime: wasm, memory_mb: 192, run: 4ms, spread: .3, calls: {per_s: 15, payload: 8kB, payload_spread: .8, ramp: 5s}}
  - {name: score, memory_mb: 128, deadline: 200ms, run: 5ms, spread: .3, calls: {per_s: 20, burst: 4, burst_for: 500ms, burst_every: 6s, ramp: 5s}}
  - {name: train, memory_mb: 768, run: 900ms, spread: .8, kernel: memory, calls: {per_s: 1, payload: 300kB, payload_spread: 1, ramp: 5s}} # its run time does not depend on the input
  - {name: fetcher, memory_mb: 64, run: 60ms, spread: .6, kernel: io, crash: .002, calls: {per_s: 10, async: .5, ramp: 5s}}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 4, slots: 3, cores: 3, memory_mb: 1536, cache: 150MB, link_mbps: 800,
         store_rtt: 1ms, drift: .05, drift_period: 40s, hidden: [link_mbps]}
      - {class: gen2, count: 3, slots: 3, cores: 3, memory_mb: 1536, cache: 150MB, link_mbps: 400,
         store_rtt: 1ms, speed: {cpu: .6, memory: .6, io: .9}, drift: .1, drift_period: 70s, mtbf: 10m,
         repair: 8s, hidden: [link_mbps]}
      - {class: highmem, count: 1, slots: 3, cores: 3, memory_mb: 4096, cache: 600MB, link_mbps: 800,
         store_rtt: 1ms, speed: {cpu: .9, memory: 1.5, io: 1}, hidden: [link_mbps]}
