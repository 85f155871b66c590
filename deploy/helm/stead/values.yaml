# A cluster of Stead. All data is in PostgreSQL, so nodes start and stop like those of a stateless service.
# docs/operate/cluster.md in Stead's repository says how to size and run it.

image:
  # Built from deploy/Dockerfile.
  repository: stead
  # If empty, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""

# Number of nodes. Ignored with autoscaling.
replicas: 3

# Names and keys of the secrets. The chart contains no secret itself:
#   kubectl create secret generic stead \
#     --from-literal=store-url='postgres://stead:PASSWORD@postgres/stead?sslmode=verify-full' \
#     --from-literal=cluster-key="$(openssl rand -hex 32)" \
#     --from-literal=admin-token="$(openssl rand -hex 32)"
secrets:
  store: {name: stead, key: store-url}
  clusterKey: {name: stead, key: cluster-key}
  # The second key that nodes accept while the key is replaced. May be missing.
  clusterKeyPrevious: {name: stead, key: cluster-key-previous}
  adminToken: {name: stead, key: admin-token}
  # The tokens of the roles "deploy" and "read". They may be missing.
  adminDeployToken: {name: stead, key: admin-deploy-token}
  adminReadToken: {name: stead, key: admin-read-token}

# Names of secrets of type kubernetes.io/tls.
tls:
  # For the services port: tls.crt and tls.key. If empty, the port has no TLS.
  services: ""
  # The same for the admin port. A ServiceMonitor also needs ca.crt, and a certificate for the admin service's
  # name, NAME-admin.NAMESPACE.svc.
  admin: ""
  # For mutual TLS between nodes: tls.crt, tls.key and ca.crt. If empty, nodes authenticate with the cluster
  # key.
  peers: ""
  # For PostgreSQL, a secret of any type: ca.crt, the CA of the server's certificate. If empty, nodes trust the
  # public CAs.
  store: ""

# IPv4 or IPv6, for the addresses that pods listen on and announce to each other.
ipFamily: IPv4

# Number of shards of a new cluster. It can never change.
shards: 1024
# Share of the shards that a node takes, relative to others.
capacity: 100
# Take-over within 3 s instead of 8, but less tolerance for slow nodes. It must be the same on all nodes: to
# change it, disable the autoscaler and scale to 0 first.
fastFailover: false
# The zone of all nodes of this release. If empty, each node uses the label topology.kubernetes.io/zone of its
# pod. Kubernetes copies it from the machine since version 1.35 (feature PodTopologyLabelsAdmission).
zone: ""

hot:
  # How many entities may be in memory.
  entities: 40000
  # How much memory all instances may use together, such as 2GiB. If empty, half of `resources.limits.memory`.
  # The other half is for buffers and the compiler, which takes only what is free.
  memory: ""

# Addresses or networks of the proxies before the nodes, such as an ingress controller's 10.0.0.0/8. Without them,
# all clients of a proxy count as one address.
trustedProxies: []

cors:
  # `*`, or origins such as https://shop.example. If empty, there are no CORS headers.
  allowedOrigins: []
  maxAge: 10m

log:
  format: json
  filter: info

# Other settings of `stead serve`, as environment variables.
extraEnv: []
# For files that those settings name, such as the CA of a broker.
extraVolumes: []
extraVolumeMounts: []

resources:
  requests:
    cpu: "1"
    memory: 4Gi
  limits:
    memory: 4Gi

# For the node's identity and its compiled modules, which it can recreate, and for its copy of the erasure log.
data:
  sizeLimit: 4Gi

# A pod that stops continues to serve for preStopSeconds, until every load balancer knows. Then it gets SIGTERM,
# hands its shards over and ends within 55 s. The grace period must be long enough for both.
shutdown:
  preStopSeconds: 5
  gracePeriodSeconds: 120

# A new node takes shards when it has been stable for twice its lease. Only then does an update stop the next
# old node.
minReadySeconds: 15

services:
  type: ClusterIP
  port: 7832
  # Cluster or Local, for the types LoadBalancer and NodePort. Only with Local do nodes see their clients' addresses.
  externalTrafficPolicy: ""
  annotations: {}
  # For ingress controllers that need it, for example kubernetes.io/h2c.
  appProtocol: ""

autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 9
  targetCPUUtilizationPercentage: 65

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

networkPolicy:
  enabled: true
  # Who may call the services, as `from` entries of a NetworkPolicy. If empty, everybody.
  servicesFrom: []
  # Who may reach the admin API and the metrics. If empty, only the kubelet.
  adminFrom:
    - podSelector: {}
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  egress:
    # Restricts nodes to DNS, each other and the store.
    enabled: false
    # The address of the store, as `to` entries of a NetworkPolicy.
    storeTo: []
    storePort: 5432

serviceMonitor:
  enabled: false
  interval: 15s
  scrapeTimeout: 10s
  # Give Prometheus secrets.adminReadToken instead of the token that may do everything.
  readToken: false
  labels: {}

# The alerts of deploy/prometheus/alerts.yaml.
prometheusRule:
  enabled: false
  labels: {}

serviceAccount:
  create: true
  # If empty, the full name of the release.
  name: ""
  annotations: {}

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# If empty, pods are spread over zones and machines where possible.
topologySpreadConstraints: []
