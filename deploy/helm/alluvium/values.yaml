image:
  # Required. The repository and tag to which you pushed the image built by `make image`.
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Required. The deep store location, in the form s3://bucket/prefix. All components need access,
# including the brokers, which learn the location from the controllers.
deepStore: ""
# The endpoint of an S3-compatible object store. Leave empty for Amazon S3.
s3Endpoint: ""

# The name of a Secret with the keys cluster-secret and admin-password. If empty, the chart
# generates a Secret and never deletes it. Reusing the generated Secret requires cluster access at
# render time, so set this value if you use `helm template` or Argo CD.
existingSecret: ""

# Enables TLS on every port and mutual TLS between nodes. `secret` names a Secret with ca.crt,
# tls.crt and tls.key (see docs/security/tls.md). To enable TLS on a running cluster, upgrade three
# times, with `mode` set to allow, then prefer, then require.
tls: {secret: "", mode: require}

# The name of a Secret with identity.yaml and the files that it references, mounted at
# /etc/alluvium/identity (see docs/security/authentication.md).
identitySecret: ""

serviceAccount:
  # All components share this account. To use IAM roles for service accounts (IRSA), set
  # eks.amazonaws.com/role-arn.
  annotations: {}

# Environment variables for all components, in container spec format. Use them for AWS_REGION or
# stream credentials, for example.
env: []
envFrom: []

clusterDomain: cluster.local

upgrade:
  # If true, a hook Job upgrades controllers, servers, minions and brokers in that order, and in
  # reverse order on rollback. Set to false if Helm hooks do not run in your environment, or if
  # another tool reverts changes to StatefulSets. All components then roll concurrently.
  ordered: true

# For each component, `flags` accepts the flags listed by its help, such as `alluvium server
# --help`. Each component sizes its caches and internal limits from its container memory limit.
controller:
  # To scale up after installation, also run `alluvium controller add`. To scale down, run `alluvium
  # controller remove` first.
  replicas: 3
  flags: {forget-after: 5m}
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}
  storage: {size: 20Gi, className: ""}
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  nodeSelector: {}
  tolerations: []
  terminationGracePeriodSeconds: 30

server:
  replicas: 3
  flags: {drain-time: 30s}
  resources:
    requests: {cpu: "2", memory: 8Gi}
    limits: {memory: 8Gi}
  storage: {size: 100Gi, className: ""}
  # Scales to the replica count that the controllers recommend. Requires Prometheus and the rule in
  # deploy/autoscaling/kubernetes/adapter.yaml. Use matchLabels to select this cluster's metric.
  # minReplicas must be at least the highest replication factor of any table.
  autoscaling: {enabled: false, minReplicas: 3, maxReplicas: 12, matchLabels: {tenant: DefaultTenant}}
  nodeSelector: {}
  tolerations: []
  # Must be long enough to move all segments off a server on scale-down. A plain restart takes only
  # seconds.
  terminationGracePeriodSeconds: 3600

minion:
  replicas: 1
  flags: {}
  resources:
    requests: {cpu: 500m, memory: 4Gi}
    limits: {memory: 4Gi}
  nodeSelector: {}
  tolerations: []
  terminationGracePeriodSeconds: 30

broker:
  replicas: 2
  flags: {leave-time: 10s, drain-time: 30s}
  resources:
    requests: {cpu: "1", memory: 4Gi}
    limits: {memory: 4Gi}
  # The name of a kubernetes.io/tls Secret for the PostgreSQL protocol. If empty, each broker
  # generates a self-signed certificate.
  tlsSecret: ""
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  autoscaling: {enabled: false, minReplicas: 2, maxReplicas: 6, matchLabels: {tenant: DefaultTenant}}
  nodeSelector: {}
  tolerations: []
  terminationGracePeriodSeconds: 60
