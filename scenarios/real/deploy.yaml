# A model of this scene of `rubato bench real`.
name: deploy
about: the first 20 s of shard queries
duration: 20s
warmup: 0s
network: {heartbeat: 500ms}
learn: {publish: 200ms}
runtimes: {process: {prepare: 5ms, start: 50ms, spread: 0.1}}
objects:
  - {name: shards, count: 80, size: 100kB, max_size: 10MB, zipf: 0.9}
functions:
  - {name: query, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 2500us, per_mb: 2400us, s3: {sizes: false},
     calls: {per_s: 10, objects: shards, patience: 20s}}
zones:
  - name: main
    nodes:
      - {count: 1, slots: 2, cores: 0.5, link_mbps: 47.5, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.4, link_mbps: 47.5, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.3, link_mbps: 47.5, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.2, link_mbps: 47.5, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
