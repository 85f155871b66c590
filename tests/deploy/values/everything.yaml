image: {repository: registry.example/stead, tag: "0.4.0"}
imagePullSecrets: [{name: registry}]
tls: {services: shop-tls, admin: stead-admin-tls, peers: stead-peers-tls, store: postgres-ca}
zone: rack-1
fastFailover: true
hot: {entities: 1000000, memory: 48GiB}
cors: {allowedOrigins: ["https://shop.example", "https://admin.example"], maxAge: 1h}
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: store-ca, secret: {secretName: store-ca}}]
extraVolumeMounts: [{name: store-ca, mountPath: /etc/stead/store-ca, readOnly: true}]
trustedProxies: [10.0.0.0/8, "fd00::/8"]
services: {type: LoadBalancer, externalTrafficPolicy: Local, port: 443, annotations: {a: b}, appProtocol: kubernetes.io/h2c}
autoscaling: {enabled: true, minReplicas: 3, maxReplicas: 12, targetCPUUtilizationPercentage: 60}
networkPolicy:
  servicesFrom: [{namespaceSelector: {}}]
  adminFrom: []
  egress: {enabled: true, storeTo: [{ipBlock: {cidr: 10.20.0.0/16}}], storePort: 6432}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
serviceAccount: {annotations: {a: b}}
podAnnotations: {a: b}
podLabels: {team: shop}
priorityClassName: high
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Equal, value: stead, effect: NoSchedule}]
affinity: {nodeAffinity: {}}
topologySpreadConstraints:
  - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app.kubernetes.io/name: stead}}}
