# The other sites close when the new one opens, so only its calls count.
name: late
about: the first five minutes of a site that joins a fleet
duration: 15m
warmup: 10m
# Rare heartbeats and small forests only make the simulation faster.
scheduler: {node_timeout: 30s}
learn: {trees: 2, exchange: 5m}
network:
  heartbeat: 5s
  between_zones: 20ms
  links:
    - {from: kiosk, to: hub, mbps: 20}
    - {from: new, to: hub, mbps: 20}
population:
  {functions: 100, seed: 1, busiest: 8640, per_s: 10, waiting: 0.5, payloads: 0.3, longest: 5s}
zones:
  - {name: kiosk, count: 9, site: true, closes: 10m,
     nodes: [{count: 1, class: pi4, slots: 8, memory_mb: 8192, speed: {cpu: 0.2}}]}
  - {name: new, site: true, opens: 10m, nodes: [{count: 1, class: pi4, slots: 8, memory_mb: 8192, speed: {cpu: 0.2}}]}
  - {name: hub, share: 0, nodes: [{count: 4, class: xeon, slots: 32, memory_mb: 32768}]}
