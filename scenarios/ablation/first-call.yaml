name: first-call
about: a load in each sandbox's first call (random zone 3135)
duration: 36000ms
warmup: 12000ms
learn:
  publish: 200ms
objects:
  - {name: a, count: 112, size: 1.382MB, spread: 0.5, zipf: 0.73}
  - {name: b, count: 26, size: 1.186MB, spread: 0.5, zipf: 0.87}
functions:
  - {name: a, count: 7, zipf: 1.17, run: 13ms, spread: 0.12, start: 1701ms, concurrency: 1,
     prepare: 20ms, cold_spread: 0.2, artifact: 0.468MB, timeout: 10m,
     memory_mb: 1024, uses: {held: 0.59, peak: 0.69, cores: 1.00},
     first_call: 200ms,
     calls: {per_s: 20.4231, ramp: 7200ms, objects: a}}
  - {name: b, count: 6, zipf: 0.84, run: 49ms, spread: 0.30, start: 716ms, concurrency: 1,
     prepare: 20ms, cold_spread: 0.2, artifact: 0.578MB, timeout: 10m,
     memory_mb: 512, uses: {held: 0.68, peak: 0.78, cores: 1.00},
     s3: {},
     first_call: 853ms,
     routes: [{name: short, share: 9, run: 25ms}, {name: long, run: 272ms}],
     calls: {per_s: 15.7790, ramp: 7200ms, objects: b}}
zones:
  - name: main
    store_mbps: 4037
    nodes:
      - {count: 1, class: q, cores: 4, slots: 4, memory_mb: 5248, by_use: false, cache: 71MB,
         speed: {cpu: 1.36, io: 1.10}, drift: 0.05, store_rtt: 2ms, link_mbps: 10000, hidden: [link_mbps]}
      - {count: 1, class: ailing, cores: 4, slots: 4, memory_mb: 5248, by_use: false, cache: 71MB,
         speed: {cpu: 1.00, io: 1.00}, drift: 0.05, store_rtt: 2ms, link_mbps: 10000, hidden: [link_mbps, class]}
changes:
  - {at: 18000ms, class: ailing, speed: 0.37}
