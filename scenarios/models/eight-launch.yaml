# As eight.yaml. After 30 minutes, a model with 2 % of the calls gets a third of them. The total rate stays the same.
name: eight-launch
about: 8 servers, one model takes off
duration: 90m
warmup: 15m
scheduler: {node_timeout: 60s}
network: {heartbeat: 10s}
learn: {publish: 10s}
runtimes: {model: {spread: 0.3}}
functions:
  - {name: small, runtime: model, count: 6, zipf: 1, memory_mb: 3000, start: 4s, run: 2.5s, spread: 0.8,
     calls: {per_s: 0.04, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: medium, runtime: model, count: 8, zipf: 1, memory_mb: 6000, start: 7s, run: 3.5s, spread: 0.8,
     calls: {per_s: 0.15, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: large, runtime: model, count: 5, zipf: 1, memory_mb: 12000, start: 13s, run: 5.5s, spread: 0.8,
     calls: {per_s: 0.068, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: larger, runtime: model, count: 3, zipf: 1, memory_mb: 20000, start: 20s, run: 8s, spread: 0.8,
     calls: {per_s: 0.039, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: huge, runtime: model, count: 2, zipf: 1, memory_mb: 40000, start: 40s, run: 15s, spread: 0.8,
     calls: {per_s: 0.017, burst: 6, burst_for: 1m, burst_every: 10m}}
zones:
  - name: fleet
    nodes:
      - {count: 2, model_server: {parallel: 4}, memory_mb: 48000, speed: {cpu: 1, io: 1.2}}
      - {count: 2, model_server: {parallel: 4}, memory_mb: 24000, speed: {cpu: 1.5, io: 1.2}}
      - {count: 2, model_server: {parallel: 4}, memory_mb: 16000, speed: {cpu: 0.7, io: 1}}
      - {count: 1, model_server: {parallel: 4}, memory_mb: 12000, speed: {cpu: 0.5, io: 0.8}}
      - {count: 1, model_server: {parallel: 4}, memory_mb: 64000, speed: {cpu: 0.3, io: 1.2}}
changes:
  - {at: 30m, rate: 0.68}
  - {at: 30m, function: large-4, rate: 26}
