name: one-faster
about: equal hardware, but one function is five times faster at the hub
duration: 30m
warmup: 10m
# Rare heartbeats and small forests only make the simulation faster.
scheduler: {node_timeout: 30s}
learn: {trees: 2, exchange: 5m}
network:
  heartbeat: 5s
  between_zones: 20ms
  links:
    - {from: shop, to: hub, mbps: 20}
population:
  {functions: 100, seed: 1, busiest: 8640, per_s: 10, waiting: 0.5, payloads: 0.3, longest: 5s}
functions:
  - {name: report, run: 1s, spread: 0.3, in: {hub: {run: 0.2}}, calls: {per_s: 1}}
zones:
  - {name: shop, count: 10, site: true, nodes: [{count: 1, class: xeon, slots: 8, memory_mb: 8192}]}
  - {name: hub, share: 0, nodes: [{count: 4, class: xeon, slots: 32, memory_mb: 32768}]}
