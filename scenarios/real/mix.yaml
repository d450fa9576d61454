# A model of this scene of `rubato bench real`.
name: mix
about: a mix
duration: 50s
warmup: 20s
network: {heartbeat: 500ms}
learn: {publish: 200ms}
runtimes: {process: {prepare: 5ms, start: 50ms, spread: 0.1}}
objects:
  - {name: shards, count: 80, size: 100kB, max_size: 10MB, zipf: 0.9}
  - {name: photos, count: 20000, size: 50kB, max_size: 5MB}
  - {name: series, count: 20000, size: 34kB, max_size: 3400kB}
functions:
  - {name: query, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 2500us, per_mb: 2400us, s3: {sizes: false},
     calls: {per_s: 3.2, objects: shards, ramp: 10s, patience: 20s}}
  - {name: thumb, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 8ms, per_mb: 9ms, s3: {output: 0.005},
     calls: {per_s: 1.3, objects: photos, ramp: 10s, patience: 20s}}
  - {name: unpack, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 3ms, per_mb: 22ms, s3: {output: 1.77, next: clean},
     calls: {per_s: 0.6, objects: series, ramp: 10s, patience: 20s}}
  - {name: clean, artifact: 1kB, memory_mb: 160, deadline: 2s, start: 550ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 3ms, per_mb: 8ms, s3: {output: 0.5, next: summarize}}
  - {name: summarize, artifact: 1kB, memory_mb: 160, deadline: 1s, start: 550ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, run: 1500us, per_mb: 3ms, s3: {}}
  - {name: infer, artifact: 1.5MB, memory_mb: 160, deadline: 1s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, count: 3, zipf: 0.9,
     routes: [{name: rows, run: 3ms, number: {min: 4, max: 400, per_unit: 55us}}],
     calls: {per_s: 1.9, ramp: 10s, patience: 20s}}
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
