# A scheduler of zone "edge". Run two or three: they differ only in zone.name, zone.dir and
# http.listen.
# "rubato zone --print-config" and docs/reference/settings.md list all settings.
# Environment variables (RUBATO_ZONE_ZONE_NAME) and flags (--zone.name) override this file.
log:
  level: info
  format: json
nats:
  urls: ["nats://127.0.0.1:4222"]
  # user: edge # as in nats.conf; set the password in RUBATO_ZONE_NATS_PASSWORD
etcd:
  endpoints: ["http://127.0.0.1:2379"]
  ttl: 2s         # TTL of the leader's lease, in whole seconds
  generation: 1   # raise on all schedulers after restoring etcd; never lower it
# Must match in all daemons. The first daemon to start creates the streams.
store:
  objects: {replicas: 1} # 3 with three NATS servers
  results: {replicas: 1}
  models: {replicas: 1}
async:
  replicas: 1     # 3 with three NATS servers
  keep: 1h        # retention of results
spool:            # MQTT messages that wait for their function; has the replicas of async
  max_bytes: 1073741824 # 1 GiB, reserved in NATS from the first MQTT source on
http:             # gateway, metrics and health checks; http.tls enables HTTPS
  listen: 127.0.0.1:7070
  # At shutdown, /readyz fails for this long before the gateway closes, so that the load balancer
  # can take it out of rotation.
  linger: 0s
gateway:
  auth: "on"      # off gives every caller full access
  # A YAML list of {token: at least 16 characters, tenant: name, operator: true or false}. With
  # access_key: KEY, AWS clients can use the token as their secret.
  tokens_file: /etc/rubato/tokens.yaml
  # Host names of functions, such as shop.fn.example.com. See docs/guides/configuration.md.
  # domain: fn.example.com
  # custom_domains: {shop.example.org: shop.acme}
  # certificates: {/etc/rubato/fn.pem: /etc/rubato/fn.key}
  # trusted_proxies: [10.0.0.0/24] # load balancers whose X-Forwarded-For is trusted
# Brokers that sources can consume, the same on all schedulers of the zone. See
# docs/guides/brokers.md.
# brokers:
#   - name: plant
#     kind: mqtt  # mqtt, kafka or nats
#     addresses: ["mqtt.example.org:8883"]
#     tls: {enable: true}
#     user: rubato
#     password_file: /etc/rubato/plant.password
#     tenants: ["*"]
#     topic_prefixes: ["{tenant}/"]
zone:
  zone: edge
  tier: edge      # edge or core
  region: city
  name: edge-s1   # unique in the zone
  dir: /var/lib/rubato/zone
  # The key for secrets, the same on all schedulers and on no other machine. Secrets are off until
  # the file exists. Create it once: (umask 077; openssl rand -base64 32 > secrets.key)
  secrets_key_file: /etc/rubato/secrets.key
  # The hub key, for tenants and tokens in the catalog: another file like the one above, the same on
  # the hub's schedulers and the coordinators, and on no node or edge site.
  hub_key_file: /etc/rubato/hub.key
  scheduler:
    policy: rubato      # or another one from docs/evidence/baselines.md
    mode: "on"          # on, canary, shadow or off; "rubato policy --mode" overrides it
    canary: 0.05        # share of calls that the policy decides in canary mode
    fallback: least-loaded # policy for the other calls
    rule:
      # delay_max: 2s   # maximum wait for a better node; by default it grows with slow cold starts
    # Hedging: the share of all calls that may get a second attempt (idempotent functions only).
    hedge_budget: 0.02
    # Calls beyond these limits get 429: low priorities at half of max_waiting and max_backlog,
    # high priorities at 9/8.
    max_waiting: 4096   # waiting calls
    max_backlog: 2m     # predicted time to clear the queue
    max_wait_runs: 10   # expected wait, in run times of the function; at least 5s
    when_late: run      # calls that will miss their deadline on every node: run, forward or refuse
    prewarm_ahead: true     # start sandboxes ahead of predicted and scheduled calls
    forward_for_speed: true # forward calls to zones that run them faster; see docs/guides/edge.md
    forward_budget_mb: 0    # MB per day for optional forwards to other sites; 0 is unlimited
    node_timeout: 3s    # time without heartbeats before a node is lost
  drain_timeout: 35s    # time to wait for running calls at shutdown
  # If tenants may be hostile, set a secret number, the same on all schedulers of the zone. See
  # docs/reference/security.md.
  # model_seed: 1
