# A model of this scene of `rubato bench real`.
name: thumb
about: thumbnails on unequal links
duration: 50s
warmup: 20s
network: {heartbeat: 500ms}
learn: {publish: 200ms}
runtimes: {process: {prepare: 5ms, start: 50ms, spread: 0.1}}
objects:
  - {name: photos, count: 20000, size: 50kB, max_size: 5MB}
functions:
  - {name: thumb, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 8ms, per_mb: 9ms, s3: {output: 0.005},
     calls: {per_s: 8, objects: photos, ramp: 10s, patience: 20s}}
zones:
  - name: main
    nodes:
      - {count: 1, slots: 2, cores: 0.5, link_mbps: 14.25, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.4, link_mbps: 95, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.3, link_mbps: 28.5, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.2, link_mbps: 47.5, memory_mb: 1280, cache: 32MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
