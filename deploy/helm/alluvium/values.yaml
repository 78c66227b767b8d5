image:
  # Required: where you have pushed what `make image` builds.
  repository: ""
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Required: s3://bucket/prefix
deepStore: ""
# An S3 other than AWS's.
s3Endpoint: ""

# A secret with the keys cluster-secret and admin-password. Without one the chart makes it and keeps it for
# ever; that needs Helm to reach the cluster, which `helm template` and Argo CD do not.
existingSecret: ""

# TLS on every port, mutual between roles: a secret with ca.crt, tls.crt and tls.key (docs/security/tls.md). A cluster that runs
# gets there by three upgrades, with the modes allow, prefer and require.
tls: {secret: "", mode: require}

# A secret with identity.yaml (docs/security/authentication.md) and the files that it names, below /etc/alluvium/identity.
identitySecret: ""

serviceAccount:
  # For IAM roles of service accounts: eks.amazonaws.com/role-arn
  annotations: {}

# For all roles, as in a container's spec: AWS_REGION, credentials of streams.
env: []
envFrom: []

clusterDomain: cluster.local

upgrade:
  # A job replaces controllers, servers, minions and brokers in this order, and in the reverse one for a rollback.
  # Turn it off where hooks do not run, or something undoes changes of StatefulSets: then all roll at once.
  ordered: true

# Of each role: `flags` are those of `alluvium ROLE --help`. A role sizes its caches and limits by its memory limit.
controller:
  # After the installation, more need `alluvium controller add`, and fewer `alluvium controller remove` beforehand.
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
  # Follows the controllers' advice; needs Prometheus and the rule in deploy/autoscaling/kubernetes/adapter.yaml.
  # matchLabels tell this cluster's metric from that of others. minReplicas is no less than the largest replication.
  autoscaling: {enabled: false, minReplicas: 3, maxReplicas: 12, matchLabels: {tenant: DefaultTenant}}
  nodeSelector: {}
  tolerations: []
  # As long as moving the segments of a server may take. A restart takes seconds.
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
  # A secret of the type kubernetes.io/tls for the PostgreSQL wire. Without one each broker signs its own certificate.
  tlsSecret: ""
  service: {type: ClusterIP, annotations: {}, loadBalancerSourceRanges: []}
  autoscaling: {enabled: false, minReplicas: 2, maxReplicas: 6, matchLabels: {tenant: DefaultTenant}}
  nodeSelector: {}
  tolerations: []
  terminationGracePeriodSeconds: 60
