# A coordinator. Run three or five, each with a unique raft.id and raft.dir.
# "rubato global --print-config" and docs/reference/settings.md list all settings.
# Environment variables (RUBATO_GLOBAL_RAFT_ID) and flags (--raft.id) override this file.
log:
  level: info
  format: json
nats:
  urls: ["nats://127.0.0.1:4222"]
  # user: global # as in nats.conf; set the password in RUBATO_GLOBAL_NATS_PASSWORD
# Must match in all daemons. The first daemon to start creates the streams.
store:
  objects: {replicas: 1} # 3 with three NATS servers
  results: {replicas: 1}
  models: {replicas: 1}
http:             # metrics and health checks
  listen: 127.0.0.1:7080
# The same file as zone.hub_key_file. Tenants and tokens cannot be changed until it exists.
hub_key_file: /etc/rubato/hub.key
raft:
  id: g1          # cannot change later
  bind: 127.0.0.1:7081
  # All coordinators, including this one. The IDs cannot change after the first start.
  peers:
    g1: 127.0.0.1:7081
    g2: 127.0.0.1:7181
    g3: 127.0.0.1:7281
  dir: /var/lib/rubato/global
