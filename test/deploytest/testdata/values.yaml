# Selects the non-default alternative of each chart option.
image: {pullSecrets: [{name: registry}]}
s3Endpoint: http://minio:9000
existingSecret: mine
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/alluvium"}}
env: [{name: AWS_REGION, value: eu-west-1}]
envFrom: [{secretRef: {name: streams}}]
upgrade: {ordered: false}
controller: {replicas: 5, storage: {className: gp3}}
server:
  autoscaling: {enabled: true}
  flags: {cache-bytes: 4000000000, tags: [a_REALTIME, a_OFFLINE], protect-metrics: true}
  nodeSelector: {disk: nvme}
  tolerations: [{key: data, operator: Exists}]
broker:
  autoscaling: {enabled: true}
  tlsSecret: broker-tls
  service: {type: LoadBalancer, annotations: {a: b}, loadBalancerSourceRanges: [203.0.113.7/32]}
