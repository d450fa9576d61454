# Calls have inputs of many megabytes, so the nodes' caches matter most. Two functions share one set of objects.
name: data-heavy
about: one zone of twelve nodes on slow links; input transfer dominates latency
duration: 60s
warmup: 10s
learn: {publish: 50ms}
scheduler: {max_waiting: 1000}
objects:
  - {name: books, count: 120, size: 6MB, spread: .5, zipf: .9}
  - {name: videos, count: 60, size: 20MB, spread: .6, zipf: .7}
functions:
  - name: wordcount
    memory_mb: 192
    run: 4ms
    per_mb: 12ms
    spread: .15
    kernel: memory
    calls: {per_s: 14, objects: books, ramp: 5s}
  - name: index
    memory_mb: 256
    run: 8ms
    per_mb: 6ms
    power: 1.1
    spread: .2
    calls: {per_s: 8, objects: books, inputs: 2, ramp: 5s}
  - name: transcode # a video's size says little about its run time
    memory_mb: 512
    run: 250ms
    per_mb: 4ms
    spread: .7
    calls: {per_s: 3, objects: videos, ramp: 5s}
zones:
  - name: core
    nodes:
      - {class: gen4, count: 8, slots: 3, cores: 3, memory_mb: 2048, cache: 200MB, link_mbps: 600,
         store_rtt: 1ms, hidden: [link_mbps]}
      - {class: gen2, count: 4, slots: 3, cores: 3, memory_mb: 2048, cache: 200MB, link_mbps: 300,
         store_rtt: 1ms, speed: {cpu: .6, memory: .5, io: .8}, hidden: [link_mbps]}
