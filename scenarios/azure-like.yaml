# Functions as in public traces. Rates, run times, intervals, triggers, memory and input objects follow Azure Functions
# (2019 and 2020). Cold starts follow Huawei Cloud (2025, region 2). internal/sim/scenario/tracestats.yaml has the
# statistics and their sources, and docs/reference/scenarios.md explains how functions are drawn.
#
# Median cold starts take .4 to .8 s, and 10 s for custom images. Idle sandboxes are kept for a minute, as at Huawei.
# Round trips between zones are the medians for 500-1,500 km and 100-500 km (32 and 14 ms). Speeds, sizes and bandwidths
# are assumptions.
#
# One function may have half of all calls, so populations differ a lot. This population's seed was chosen from 1-20
# because its run times are nearest to the traces' (median .17 s and 90th percentile 1.5 s; in the traces .13 and 1.6
# s). The results of policies did not influence the choice.
name: azure-like
about: three zones of heterogeneous nodes, 300 functions drawn from public traces
duration: 120s
warmup: 30s
network:
  latency: 300us
  between_zones: 7ms
  links: [{from: east, to: west, rtt: 32ms, mbps: 1000}, {from: edge, to: west, rtt: 32ms, mbps: 200}, {from: edge, to: east, rtt: 14ms, mbps: 200}]
learn: {every: 2, eager: 5000, publish: 100ms}
population: {functions: 300, seed: 15, load: .4, inputs: .3, ramp: 10s}
zones:
  - name: east
    region: east
    share: 2
    nodes: &nodes
      - {class: gen4, count: 12, slots: 4, cores: 4, memory_mb: 2048, cache: 500MB, artifacts: 128,
         link_mbps: 1000, store_rtt: 1ms, drift: .02, keep_alive: 1m, hidden: [link_mbps]}
      - {class: gen2, count: 8, slots: 4, cores: 4, memory_mb: 2048, cache: 500MB, artifacts: 128,
         link_mbps: 1000, store_rtt: 1ms, speed: {cpu: .7, memory: .7, io: .9}, drift: .1, keep_alive: 1m,
         hidden: [link_mbps]}
  - name: west
    region: west
    nodes: *nodes
  - name: edge
    tier: edge
    region: east
    share: .5
    nodes:
      - {class: small, count: 6, slots: 2, cores: 2, memory_mb: 2048, cache: 100MB, artifacts: 64,
         link_mbps: 300, store_rtt: 1ms, speed: {cpu: .6, memory: .5, io: .8}, drift: .15, keep_alive: 1m,
         hidden: [link_mbps]}
