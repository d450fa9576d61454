# A model of this scene of `rubato bench edge`.
name: keys
about: 8 affinity keys whose state takes 300 ms to load at the site, 10 Mbit/s
duration: 70s
warmup: 30s
learn: {publish: 100ms}
network:
  between_zones: 20ms
  links:
    - {from: site, to: core, mbps: 10}
functions:
  - name: app
    artifact: 1kB
    memory_mb: 128
    run: 50ms
    state: {keep: 3, load: 37ms} # the simulator scales it by the node's speed
    calls: {per_s: 6, affinity: 8}
zones:
  - {name: site, tier: edge, nodes: [{count: 1, class: pi3, slots: 4, memory_mb: 1024, speed: {cpu: 0.125}}]}
  - {name: core, share: 0, nodes: [{count: 1, class: xeon, slots: 16, memory_mb: 4096}]}
