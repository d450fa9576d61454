# First create the Secrets with "rubato init kubernetes". See docs/guides/kubernetes.md.

# Such as registry.example.com/rubato:1.2.3-runtimes. A released chart defaults to the image of its release.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# Settings for all pods, by their flags' names: {log.format: json, models.callers: [alice]}.
settings: {}

# Brokers that sources can consume, by name. See docs/guides/brokers.md. The Secrets must exist.
brokers: {}
#  plant:
#    kind: mqtt # mqtt, kafka or nats
#    addresses: ["mosquitto.plant.svc:8883"]
#    tenants: ["*"]
#    topicPrefixes: ["{tenant}/"]
#    user: rubato
#    passwordSecret: {name: plant, key: password}
#    mechanism: scram-sha-512 # for Kafka
#    credentialsSecret: {name: plant, key: user.creds} # for NATS, instead of a password
#    tls:
#      enabled: true
#      serverName: mqtt.example.org
#      caSecret: {name: plant-ca, key: ca.crt}
#      certificateSecretName: plant-client # with tls.crt and tls.key

shutdown:
  # A gateway is unready at once, but accepts requests for this long, until Services have noticed.
  delaySeconds: 5
  # Running calls and open streams then have this long. A pod exits within 20 s more.
  drainSeconds: 35

# Three pods with NATS, etcd, a coordinator and a gateway each. They run no functions.
servers:
  # The streams' default limits add up to 15 GiB. The size cannot change with "helm upgrade".
  storage: 32Gi
  storageClassName: ""
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 2Gi}
  # Gateways and pools also take the following values.
  settings: {}
  env: []
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  # By default, the pods prefer different hosts.
  affinity: {}
  priorityClassName: ""

# Further gateways, without state. Each is also a standby scheduler.
gateways:
  replicas: 0
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 2Gi}

# Pools of nodes, by name. Each overrides poolDefaults. "default: null" removes this one.
pools:
  default: {replicas: 2}

poolDefaults:
  replicas: 1
  # Required. How functions are isolated: userNamespaces, privileged, or landlock for tenants that trust each other.
  # profile: userNamespaces
  # Hardware class of equally fast nodes. The default is the pool's name.
  class: ""
  # For a pool on unequal hosts: each node derives its class from its CPU, accelerator and quota instead.
  deriveClass: false
  # A label such as gpu-a100. Also request the device in resources.
  accelerator: ""
  tags: []
  # A node has a slot for each CPU of its limit, and 75 % of its memory limit for sandboxes.
  # Short calls may run beside long ones that hold all slots, unless the setting express is false.
  resources:
    limits: {cpu: 2, memory: 4Gi}
  # Limit of the local disk for code, images and cached objects.
  storage: 20Gi
  # Needs a metrics adapter, see docs/guides/autoscaling.md.
  autoscaling:
    enabled: false
    # utilization counts running calls. wantedNodes also counts waiting calls and warm sandboxes.
    metric: utilization
    minReplicas: 1
    maxReplicas: 10
    targetPercent: 60

# Profiles on each host, for pools with the profile userNamespaces.
userNamespaces:
  # Where you have copied seccomp/rubato.json, below the kubelet's seccomp directory.
  seccompProfile: rubato.json
  # On hosts with AppArmor: a loaded profile that allows mounts.
  appArmorProfile: ""

# The gateways, over HTTPS on port 7070.
service:
  type: ClusterIP
  annotations: {}

# At the hub: port 7422, to which edge sites connect.
sites:
  enabled: false
  type: LoadBalancer
  annotations: {}

ingress:
  enabled: false
  className: ""
  annotations: {}
  # The API's host name, such as rubato.example.com.
  host: ""
  # Functions get the host names NAME.DOMAIN.
  domain: ""
  # A Secret with a certificate for host and *.DOMAIN.
  tlsSecretName: ""

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
