# All calls arrive at the edge, whose nodes are three times slower than the core's. The round trip between them is
# 40 ms. A number in the payload sets the run time, from 5 to 800 ms in the core: short calls should stay, long ones go.
name: slow-edge
about: a slow edge zone and a fast core zone 40 ms apart; calls of 5 to 800 ms
duration: 120s
warmup: 30s
network: {between_zones: 20ms}
learn: {publish: 100ms}
functions:
  - name: app
    start: 150ms
    spread: .1
    routes:
      - {name: compute, number: {min: 50, max: 8000, per_unit: 100us}}
    calls: {per_s: 10, ramp: 5s}
zones:
  - {name: edge, tier: edge, nodes: [{class: slow, count: 4, slots: 2, speed: {cpu: .333}}]}
  - {name: core, share: 0, nodes: [{class: fast, count: 8, slots: 4}]}
