# A model of the scene input of `rubato bench real`, with other links, quotas and caches.
name: unequal-links
about: shard queries whose data barely fits into all caches, over unequal links
duration: 50s
warmup: 20s
network: {heartbeat: 500ms}
learn: {publish: 200ms}
runtimes: {process: {prepare: 5ms, start: 50ms, spread: 0.1}}
objects:
  - {name: shards, count: 80, size: 100kB, max_size: 10MB, zipf: 0.9}
functions:
  - {name: input, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 7ms, spread: 0.3,
     uses: {held: 0.1, peak: 0.2, cores: 1}, run: 1ms, per_mb: 600us,
     calls: {per_s: 22, objects: shards, ramp: 10s, patience: 20s}}
zones:
  - name: main
    nodes:
      - {count: 1, slots: 2, cores: 0.45, link_mbps: 28.5, memory_mb: 1280, cache: 40MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.45, link_mbps: 57, memory_mb: 1280, cache: 40MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.25, link_mbps: 57, memory_mb: 1280, cache: 40MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.25, link_mbps: 85.5, memory_mb: 1280, cache: 40MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
