name: small-hub
about: 10 slow sites, and a fast hub that is smaller than each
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
    - {from: kiosk, to: hub, mbps: 20}
    - {from: sensor, to: hub, mbps: 20}
population:
  {functions: 100, seed: 1, busiest: 8640, per_s: 10, waiting: 0.5, payloads: 0.3, longest: 5s}
zones:
  - {name: shop, count: 3, site: true,
     nodes: [{count: 1, class: celeron, slots: 8, memory_mb: 8192, speed: {cpu: 0.5}}]}
  - {name: kiosk, count: 4, site: true, nodes: [{count: 1, class: pi4, slots: 8, memory_mb: 8192, speed: {cpu: 0.2}}]}
  - {name: sensor, count: 3, site: true, nodes: [{count: 1, class: pi2, slots: 8, memory_mb: 8192, speed: {cpu: 0.1}}]}
  - {name: hub, share: 0, nodes: [{count: 1, class: xeon, slots: 4, memory_mb: 4096}]}
