name: many-keys
about: far more keys than the sandboxes hold, with slow loads (random zone 3039)
duration: 63000ms
warmup: 21000ms
learn:
  publish: 200ms
functions:
  - {name: a, count: 1, zipf: 0.90, run: 8ms, spread: 0.61, start: 81ms, concurrency: 1,
     prepare: 20ms, cold_spread: 0.2, artifact: 0.058MB, timeout: 10m,
     memory_mb: 512, uses: {held: 0.47, peak: 0.57, cores: 1.00},
     first_call: 1121ms,
     state: {keep: 4, load: 3433ms},
     calls: {per_s: 19.8089, ramp: 12600ms, affinity: 141, affinity_zipf: 0.98, burst: 7.37, burst_for: 4445ms, burst_every: 38677ms}}
zones:
  - name: main
    nodes:
      - {count: 12, class: p, cores: 4, slots: 4, memory_mb: 9344, by_use: true, cache: 1MB,
         speed: {cpu: 1.00, io: 1.00}, drift: 0.05, store_rtt: 2ms, link_mbps: 100, hidden: [link_mbps]}
