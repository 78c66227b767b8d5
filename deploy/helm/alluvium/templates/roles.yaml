{{- $name := include "alluvium.name" . }}
{{- range $role, $ports := include "alluvium.ports" . | fromYaml }}
{{- $v := get $.Values $role }}
{{- $labels := printf "%s\napp.kubernetes.io/component: %s" (include "alluvium.selector" $) $role | fromYaml | toJson }}
{{- $admin := has $role (list "controller" "server") }}
{{- $tls := $v.tlsSecret }}
{{- $identity := and $.Values.identitySecret (has $role (list "controller" "broker")) }}
{{- $scheme := ternary "https" "http" (and (ne $.Values.tls.secret "") (ne $.Values.tls.mode "allow")) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{ $labels }}
spec:
  serviceName: {{ $name }}-{{ $role }}-pods
  {{- if not ($v.autoscaling).enabled }}
  replicas: {{ $v.replicas }}
  {{- else }}
  {{- with (lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $name $role)).spec }}
  replicas: {{ .replicas }} # keep the current count; removing the field would reset it to 1
  {{- end }}
  {{- end }}
  # In a new cluster, no controller becomes ready until all of them are running.
  podManagementPolicy: Parallel
  # A restarted pod has a new IP address. Wait for cached DNS records (30 s) to expire before
  # restarting the next pod.
  minReadySeconds: 35
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ ternary 10000 0 $.Values.upgrade.ordered }} # blocks the update until `alluvium rollout` lowers the partition
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/scheme: {{ $scheme }}
        prometheus.io/port: {{ quote $ports.http }}
    spec:
      {{- include "alluvium.pod" $ | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ eq $role "server" }}
      terminationGracePeriodSeconds: {{ $v.terminationGracePeriodSeconds }}
      nodeSelector: {{ toJson $v.nodeSelector }}
      tolerations: {{ toJson $v.tolerations }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ $labels }}
        {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "alluvium.image" $ | nindent 10 }}
          args:
            - {{ $role }}
            {{- range $flag, $value := mergeOverwrite (include "alluvium.flags" (list $ $role) | fromYaml) $v.flags }}
            {{- /* Helm parses numbers as floats, which would print as 1e+09. */}}
            - {{ printf "--%s=%s" $flag (kindIs "float64" $value | ternary (toJson $value) (join "," $value)) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: ALLUVIUM_POOL # empty if Kubernetes does not copy the node's zone label to the pod
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- if $admin }}
            - name: ALLUVIUM_ADMIN_PASSWORD_FILE
              value: /etc/alluvium/secrets/admin-password
            {{- end }}
            {{- if eq $role "server" }}
            - name: ALLUVIUM_INSTANCE # for the preStop hook, whose command Kubernetes does not expand
              value: Server_$(POD_NAME).{{ include "alluvium.domain" (list $ $role) }}_{{ $ports.grpc }}
            {{- end }}
            {{- if $.Values.tls.secret }}
            - {name: ALLUVIUM_TLS_CA, value: /etc/alluvium/certs/ca.crt}
            {{- end }}
            {{- range $.Values.env }}
            - {{ toJson . }}
            {{- end }}
          envFrom: {{ toJson $.Values.envFrom }}
          ports:
            {{- range $port, $number := $ports }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
          startupProbe:
            httpGet: {path: /health/liveness, port: http}
            periodSeconds: 2
            failureThreshold: 900
          # Do not probe /health: a restart cannot fix a stream, a bucket or a lost quorum.
          livenessProbe:
            httpGet: {path: /health/liveness, port: http}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health/readiness, port: http}
            periodSeconds: 5
            timeoutSeconds: 4
          {{- if eq $role "server" }}
          lifecycle:
            preStop:
              exec:
                command: [alluvium, prestop, "--controller={{ $scheme }}://{{ $name }}-controller.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:9000"]
          {{- end }}
          resources: {{ toJson $v.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/alluvium}
            - {name: tmp, mountPath: /tmp}
            # Not under /run/secrets, because table configs can read files there.
            - {name: secrets, mountPath: /etc/alluvium/secrets, readOnly: true}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/alluvium/tls, readOnly: true}
            {{- end }}
            {{- if $.Values.tls.secret }}
            - {name: certs, mountPath: /etc/alluvium/certs, readOnly: true}
            {{- end }}
            {{- if $identity }}
            - {name: identity, mountPath: /etc/alluvium/identity, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: secrets
          secret:
            secretName: {{ $.Values.existingSecret | default $name }}
            items:
              - {key: cluster-secret, path: cluster-secret}
              {{- if $admin }}
              - {key: admin-password, path: admin-password}
              {{- end }}
        {{- if $tls }}
        - {name: tls, secret: {secretName: {{ quote $tls }}}}
        {{- end }}
        {{- with $.Values.tls.secret }}
        - {name: certs, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- if $identity }}
        - {name: identity, secret: {secretName: {{ quote $.Values.identitySecret }}}}
        {{- end }}
  {{- if not $v.storage }}
        - {name: data, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $v.storage.size }}}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $role }}-pods
  labels: {{ $labels }}
spec:
  clusterIP: None
  # Nodes must reach each other before they are ready and while they drain.
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports:
    - {name: http, port: {{ $ports.http }}}
{{- with $v.service }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{ $labels }}
  annotations: {{ toJson .annotations }}
spec:
  type: {{ .type }}
  {{- with .loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{ $labels }}
  ports:
    {{- range $port, $number := pick $ports "http" "postgres" }}
    - {name: {{ $port }}, port: {{ $number }}}
    {{- end }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
{{- if ($v.autoscaling).enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{ $labels }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: {{ $name }}-{{ $role }}}
  minReplicas: {{ $v.autoscaling.minReplicas }}
  maxReplicas: {{ $v.autoscaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric:
          name: alluvium_desired_replicas
          selector:
            matchLabels: {{ merge (dict "role" $role) $v.autoscaling.matchLabels | toJson }}
        # With a target average of 1, the desired replica count equals the metric's value.
        target: {type: AverageValue, averageValue: "1"}
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 0 # the controllers already apply the scaling policy's hold period
      policies:
        - {type: Pods, value: 1, periodSeconds: 60}
{{- end }}
{{- end }}
