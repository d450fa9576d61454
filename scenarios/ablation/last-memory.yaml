name: last-memory
about: slow first calls on nodes with memory for two sandboxes (random zone 3093)
duration: 45000ms
warmup: 15000ms
learn:
  publish: 200ms
functions:
  - {name: a, count: 11, zipf: 0.58, run: 86ms, spread: 0.38, start: 310ms, concurrency: 1,
     prepare: 20ms, cold_spread: 0.2, artifact: 17.246MB, timeout: 10m,
     memory_mb: 256, uses: {held: 0.29, peak: 0.39, cores: 1.00},
     first_call: 1710ms,
     calls: {per_s: 31.4303, ramp: 9000ms}}
zones:
  - name: main
    nodes:
      - {count: 2, class: p, cores: 2, slots: 2, memory_mb: 512, by_use: true, cache: 1MB,
         speed: {cpu: 1.00, io: 1.00}, drift: 0.05, store_rtt: 2ms, link_mbps: 1000, hidden: [link_mbps]}
      - {count: 2, class: q, cores: 1, slots: 1, memory_mb: 512, by_use: true, cache: 1MB,
         speed: {cpu: 0.47, io: 0.80}, drift: 0.05, store_rtt: 2ms, link_mbps: 1000, hidden: [link_mbps]}
      - {count: 2, class: r, cores: 1, slots: 1, memory_mb: 512, by_use: true, cache: 1MB,
         speed: {cpu: 1.27, io: 1.07}, drift: 0.05, store_rtt: 2ms, link_mbps: 300, hidden: [link_mbps]}
