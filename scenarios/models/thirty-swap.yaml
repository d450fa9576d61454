# As thirty.yaml. After 15 minutes, the most and the least popular model of each size swap their rates.
name: thirty-swap
about: 30 servers, popularity swaps
duration: 45m
warmup: 10m
scheduler: {node_timeout: 60s}
network: {heartbeat: 10s}
learn: {publish: 10s}
runtimes: {model: {spread: 0.3}}
functions:
  - {name: small, runtime: model, count: 10, zipf: 1, memory_mb: 3000, start: 4s, run: 2.5s, spread: 0.8,
     calls: {per_s: 0.18, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: medium, runtime: model, count: 13, zipf: 1, memory_mb: 6000, start: 7s, run: 3.5s, spread: 0.8,
     calls: {per_s: 0.66, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: large, runtime: model, count: 8, zipf: 1, memory_mb: 12000, start: 13s, run: 5.5s, spread: 0.8,
     calls: {per_s: 0.31, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: larger, runtime: model, count: 6, zipf: 1, memory_mb: 20000, start: 20s, run: 8s, spread: 0.8,
     calls: {per_s: 0.17, burst: 6, burst_for: 1m, burst_every: 10m}}
  - {name: huge, runtime: model, count: 3, zipf: 1, memory_mb: 40000, start: 40s, run: 15s, spread: 0.8,
     calls: {per_s: 0.077, burst: 6, burst_for: 1m, burst_every: 10m}}
zones:
  - name: fleet
    nodes:
      - {count: 6, model_server: {parallel: 4}, memory_mb: 48000, speed: {cpu: 1, io: 1.2}}
      - {count: 8, model_server: {parallel: 4}, memory_mb: 24000, speed: {cpu: 1.5, io: 1.2}}
      - {count: 7, model_server: {parallel: 4}, memory_mb: 16000, speed: {cpu: 0.7, io: 1}}
      - {count: 6, model_server: {parallel: 4}, memory_mb: 12000, speed: {cpu: 0.5, io: 0.8}}
      - {count: 3, model_server: {parallel: 4}, memory_mb: 64000, speed: {cpu: 0.3, io: 1.2}}
changes:
  - {at: 15m, function: small-0, rate: 0.1}
  - {at: 15m, function: small-9, rate: 10}
  - {at: 15m, function: medium-0, rate: 0.0769}
  - {at: 15m, function: medium-12, rate: 13}
  - {at: 15m, function: large-0, rate: 0.125}
  - {at: 15m, function: large-7, rate: 8}
  - {at: 15m, function: larger-0, rate: 0.167}
  - {at: 15m, function: larger-5, rate: 6}
  - {at: 15m, function: huge-0, rate: 0.333}
  - {at: 15m, function: huge-2, rate: 3}
