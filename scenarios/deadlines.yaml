# Every function has a deadline that a warm node meets, but a cold or slow one may miss. Bursts sometimes fill the zone.
name: deadlines
about: one zone of heterogeneous nodes, deadlines of a few times the usual run time
duration: 60s
warmup: 10s
learn: {publish: 50ms}
objects:
  - {name: photos, count: 200, size: 3MB, spread: .5, zipf: .8}
runtimes:
  process: {prepare: 40ms, start: 250ms, spread: .3}
functions:
  - name: score
    memory_mb: 128
    deadline: 80ms
    run: 12ms
    spread: .3
    calls: {per_s: 110, burst: 5, burst_for: 500ms, burst_every: 5s, ramp: 3s}
  - name: thumbnail
    memory_mb: 192
    deadline: 220ms
    run: 10ms
    per_mb: 12ms
    spread: .25
    calls: {per_s: 36, objects: photos, ramp: 3s}
  - name: ocr
    memory_mb: 512
    deadline: 900ms
    deadline_share: .99
    run: 120ms
    per_mb: 40ms
    spread: .5
    calls: {per_s: 14, objects: photos, ramp: 3s}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 6, slots: 3, cores: 3, memory_mb: 1536, cache: 150MB, link_mbps: 800,
         store_rtt: 1ms, hidden: [link_mbps]}
      - {class: gen2, count: 4, slots: 3, cores: 2, memory_mb: 1536, cache: 150MB, link_mbps: 500,
         store_rtt: 1ms, speed: {cpu: .5, memory: .6, io: .8}, hidden: [link_mbps]}
