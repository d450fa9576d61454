# A zone opens after another has run the same functions for 44 s. Each class is 2.5 times as fast as
# the other for one of the functions.
name: suited
about: classes that suit different functions
duration: 105s
warmup: 45s
learn: {publish: 100ms, exchange: 10s}
functions:
  - {name: compute, run: 100ms, spread: .2, calls: {per_s: 50}}
  - {name: copy, run: 100ms, spread: .2, kernel: memory, calls: {per_s: 50}}
zones:
  - name: old
    closes: 44s
    nodes: &nodes
      - {class: cpu, count: 3, slots: 2, speed: {cpu: 1, memory: .4}}
      - {class: memory, count: 3, slots: 2, speed: {cpu: .4, memory: 1}}
  - {name: new, opens: 45s, nodes: *nodes}
