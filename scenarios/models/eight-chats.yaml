# As eight.yaml, with conversations. A loaded model caches four prompts, and max_tokens predicts a part of the run time.
name: eight-chats
about: 8 servers, conversations
duration: 90m
warmup: 15m
scheduler: {node_timeout: 60s}
network: {heartbeat: 10s}
learn: {publish: 10s}
runtimes: {model: {spread: 0.3}}
functions:
  - {name: small, runtime: model, count: 6, zipf: 1, memory_mb: 3000, start: 4s, run: 0.25s, spread: 0.6,
     routes: [{name: chat, number: {min: 64, max: 1024, per_unit: 8.75ms}}], state: {keep: 4, load: 1.25s},
     calls: {per_s: 0.04, affinity: 8, affinity_zipf: 1}}
  - {name: medium, runtime: model, count: 8, zipf: 1, memory_mb: 6000, start: 7s, run: 0.35s, spread: 0.6,
     routes: [{name: chat, number: {min: 64, max: 1024, per_unit: 12.25ms}}], state: {keep: 4, load: 1.75s},
     calls: {per_s: 0.15, affinity: 8, affinity_zipf: 1}}
  - {name: large, runtime: model, count: 5, zipf: 1, memory_mb: 12000, start: 13s, run: 0.55s, spread: 0.6,
     routes: [{name: chat, number: {min: 64, max: 1024, per_unit: 19.25ms}}], state: {keep: 4, load: 2.75s},
     calls: {per_s: 0.068, affinity: 8, affinity_zipf: 1}}
  - {name: larger, runtime: model, count: 3, zipf: 1, memory_mb: 20000, start: 20s, run: 0.8s, spread: 0.6,
     routes: [{name: chat, number: {min: 64, max: 1024, per_unit: 28ms}}], state: {keep: 4, load: 4s},
     calls: {per_s: 0.039, affinity: 8, affinity_zipf: 1}}
  - {name: huge, runtime: model, count: 2, zipf: 1, memory_mb: 40000, start: 40s, run: 1.5s, spread: 0.6,
     routes: [{name: chat, number: {min: 64, max: 1024, per_unit: 52.5ms}}], state: {keep: 4, load: 7.5s},
     calls: {per_s: 0.017, affinity: 8, affinity_zipf: 1}}
zones:
  - name: fleet
    nodes:
      - {count: 2, model_server: {parallel: 4}, memory_mb: 48000, speed: {cpu: 1, io: 1.2}}
      - {count: 2, model_server: {parallel: 4}, memory_mb: 24000, speed: {cpu: 1.5, io: 1.2}}
      - {count: 2, model_server: {parallel: 4}, memory_mb: 16000, speed: {cpu: 0.7, io: 1}}
      - {count: 1, model_server: {parallel: 4}, memory_mb: 12000, speed: {cpu: 0.5, io: 0.8}}
      - {count: 1, model_server: {parallel: 4}, memory_mb: 64000, speed: {cpu: 0.3, io: 1.2}}
