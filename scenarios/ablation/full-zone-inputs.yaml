name: full-zone-inputs
about: an overloaded zone in which short calls with new inputs compete with long calls whose inputs are cached
duration: 36s
warmup: 12s
learn: {publish: 200ms}
objects: [{name: pages, count: 200, size: 6MB, spread: 0.5, zipf: 0.9}]
functions:
  - {name: app, run: 580ms, spread: 0.13, start: 2s, concurrency: 4, memory_mb: 512, s3: {},
     uses: {held: 0.6, peak: 0.7, cores: 1},
     routes: [{name: short, share: 9, run: 290ms}, {name: long, run: 3200ms}],
     calls: {per_s: 34, ramp: 7s, objects: pages}}
zones:
  - name: main
    store_mbps: 1200
    nodes: [{count: 9, cores: 2, slots: 2, memory_mb: 4096, by_use: true, cache: 90MB, link_mbps: 1000,
             hidden: [link_mbps]}]
