name: equal
about: 10 sites that are as fast as the hub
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
zones:
  - {name: shop, count: 10, site: true, nodes: [{count: 1, class: xeon, slots: 8, memory_mb: 8192}]}
  - {name: hub, share: 0, nodes: [{count: 4, class: xeon, slots: 32, memory_mb: 32768}]}
