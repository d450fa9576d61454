# A model of this scene of `rubato bench real`.
name: pipeline
about: a pipeline of three steps
duration: 50s
warmup: 20s
network: {heartbeat: 500ms}
learn: {publish: 200ms}
runtimes: {process: {prepare: 5ms, start: 50ms, spread: 0.1}}
objects:
  - {name: series, count: 20000, size: 34kB, max_size: 3400kB}
functions:
  - {name: unpack, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 3ms, per_mb: 22ms, s3: {output: 1.77, next: clean},
     calls: {per_s: 3, objects: series, ramp: 10s, patience: 20s}}
  - {name: clean, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 550ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 3ms, per_mb: 8ms, s3: {output: 0.5, next: summarize}}
  - {name: summarize, artifact: 1kB, memory_mb: 160, deadline: 1s, start: 550ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 1500us, per_mb: 3ms, s3: {}}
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
