# A node of zone "edge". Run one on each machine.
# "rubato node --print-config" and docs/reference/settings.md list all settings.
# Environment variables (RUBATO_NODE_NODE_NAME) and flags (--node.name) override this file.
log:
  level: info
  format: json
nats:
  urls: ["nats://127.0.0.1:4222"]
  # user: edge-n1 # as in nats.conf; set the password in RUBATO_NODE_NATS_PASSWORD
# Must match in all daemons. The first daemon to start creates the streams.
store:
  objects: {replicas: 1} # 3 with three NATS servers
  results: {replicas: 1}
  models: {replicas: 1}
http:             # metrics and health checks
  listen: 127.0.0.1:7090
# Safe defaults for untrusted code: see "Node restrictions" in docs/guides/nodes.md.
# untrusted_tenants: true
# Devices for functions that request an accelerator (default: all GPUs).
# accelerator_devices: [/dev/nvidia1, /dev/nvidiactl, /dev/nvidia-uvm*]
# The driver's files, for images that request one: see "GPUs" in docs/guides/nodes.md.
# accelerator_files: [/usr/lib/*/libcuda.so*, /usr/lib/*/libnvidia-*.so*]
# Extra paths that isolated functions of all tenants can read.
# shared_paths: [/opt/google/chrome, /etc/krb5.conf]
# Run all process functions in gVisor: see docs/guides/nodes.md.
# gvisor: runsc
# To serve the models of a server instead of functions: see docs/guides/models.md.
# attach: {url: "http://gpu1:11434", memory_mb: 24576, parallel: 4}
node:
  zone: edge
  name: edge-n1   # unique in the zone
  # Preserve this directory across restarts: epoch.json fences off former leaders.
  # Its caches are cleared at startup.
  dir: /var/lib/rubato/node
  heartbeat: 500ms        # interval of heartbeats to the scheduler
  drain_timeout: 35s      # time to wait for running calls at shutdown
  # peers: {listen: ":7091"} # lets the zone's nodes fetch code and inputs from each other
  node:
    slots: 4                # call slots; start with one per core
    # express: false        # if slots are a limit; otherwise short calls may run beside long ones
    memory_mb: 2048         # for sandboxes
    by_use: true            # usage-based accounting of memory and slots
    cache_bytes: 1073741824 # for input objects
    # Labels that functions can require, besides arch (default: this machine's).
    # accelerator: gpu-a100
    # tags: [ssd]
    link_mbps: 0            # bandwidth limit to the object store; 0 is unlimited
