# What one emulated host with two CPUs needs. Limits, probes and security contexts remain those of the chart.
servers:
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  # Idle threads that spin, and post-quantum key exchanges, make TLS handshakes time out.
  env: &env
    - {name: GOMAXPROCS, value: "1"}
    - {name: GODEBUG, value: "tlsmlkem=0"}
pools:
  default:
    replicas: 1
    env: *env
    resources:
      requests: {cpu: 100m, memory: 256Mi}
settings:
  coordinator.raft.heartbeat: 5s
  coordinator.raft.election: 5s
  coordinator.nats.connect_timeout: 30s
  coordinator.nats.ping_interval: 30s
  scheduler.nats.connect_timeout: 30s
  scheduler.nats.ping_interval: 30s
  scheduler.etcd.ttl: 30s
  scheduler.zone.leader_timeout: 20s
  scheduler.zone.scheduler.node_timeout: 30s
  node.node.heartbeat: 2s
  node.node.start_timeout: 2m
  node.nats.connect_timeout: 30s
  node.nats.ping_interval: 30s
