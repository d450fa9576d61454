# A quiet zone gets three peaks of hundreds of calls within 20 ms. The policy's view of free slots and idle sandboxes is
# then outdated at once.
name: crowd
about: one zone of eight nodes and 24 slots, five functions; three peaks of 500 calls at once (at load 0.3)
duration: 60s
warmup: 10s
learn: {publish: 50ms}
scheduler: {max_waiting: 4096}
objects:
  - {name: books, count: 80, size: 5MB, spread: .4, zipf: .9}
  - {name: photos, count: 200, size: 600kB, spread: .6, zipf: .8}
runtimes:
  process: {prepare: 15ms, start: 90ms, spread: .3}
  wasm: {prepare: 600ms, start: 4ms, spread: .2}
functions:
  - {name: wordcount, memory_mb: 192, run: 3ms, per_mb: 17ms, spread: .15, kernel: memory, calls: {per_s: 6, objects: books, ramp: 5s}}
  - {name: thumbnail, memory_mb: 192, deadline: 4s, run: 12ms, per_mb: 30ms, spread: .25, calls: {per_s: 10, objects: photos, ramp: 5s}}
  - {name: matmul, memory_mb: 128, run: 30ms, spread: .1, calls: {per_s: 10, ramp: 5s}}
  - {name: htmlrender, runtime: wasm, memory_mb: 192, run: 4ms, spread: .3, calls: {per_s: 15, payload: 8kB, payload_spread: .8, ramp: 5s}}
  - {name: score, memory_mb: 128, deadline: 2s, run: 5ms, spread: .3, calls: {per_s: 20, ramp: 5s}}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 5, slots: 3, cores: 3, memory_mb: 1536, cache: 150MB, link_mbps: 800,
         store_rtt: 1ms, drift: .05, drift_period: 40s, hidden: [link_mbps]}
      - {class: gen2, count: 3, slots: 3, cores: 3, memory_mb: 1536, cache: 150MB, link_mbps: 400,
         store_rtt: 1ms, speed: {cpu: .6, memory: .6, io: .9}, drift: .1, drift_period: 70s, hidden: [link_mbps]}
changes: # rates multiply, so the second factor ends the peak
  - {at: 20s, rate: 100}
  - {at: 20020ms, rate: .01}
  - {at: 35s, rate: 100}
  - {at: 35020ms, rate: .01}
  - {at: 50s, rate: 100}
  - {at: 50020ms, rate: .01}
