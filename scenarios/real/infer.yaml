# A model of this scene of `rubato bench real`.
name: infer
about: inference with heavy imports
duration: 50s
warmup: 20s
network: {heartbeat: 500ms}
learn: {publish: 200ms}
runtimes: {process: {prepare: 5ms, start: 50ms, spread: 0.1}}
functions:
  - {name: infer, artifact: 1.5MB, memory_mb: 160, deadline: 1s, start: 500ms, spread: 0.3,
     uses: {held: 0.3, peak: 0.4, cores: 1}, count: 8, zipf: 0.9,
     routes: [{name: rows, run: 3ms, number: {min: 4, max: 400, per_unit: 55us}}],
     calls: {per_s: 10, ramp: 10s, patience: 20s}}
zones:
  - name: main
    nodes:
      - {count: 1, slots: 2, cores: 0.5, link_mbps: 47.5, memory_mb: 320, cache: 32MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.4, link_mbps: 47.5, memory_mb: 320, cache: 32MiB, by_use: true,
         class: auto-500m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.3, link_mbps: 47.5, memory_mb: 320, cache: 32MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
      - {count: 1, slots: 2, cores: 0.2, link_mbps: 47.5, memory_mb: 320, cache: 32MiB, by_use: true,
         class: auto-250m, duplex: true, hidden: [link_mbps]}
