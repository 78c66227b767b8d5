{{/* Truncated so that a StatefulSet's revision label, which includes the name, stays within the length limit. */}}
{{- define "alluvium.name" -}}
{{ ternary .Release.Name (printf "%s-alluvium" .Release.Name) (contains "alluvium" .Release.Name) | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "alluvium.selector" -}}
app.kubernetes.io/name: alluvium
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "alluvium.image" -}}
image: "{{ required "image.repository is missing" .Values.image.repository }}:{{ required "image.tag is missing" .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "alluvium.pod" -}}
{{- with .Values.image.pullSecrets -}}
imagePullSecrets: {{ toJson . }}
{{ end -}}
# Service links would add ALLUVIUM_* environment variables, which collide with settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The ports of the roles. */}}
{{- define "alluvium.ports" -}}
controller: {http: 9000, raft: 9001, grpc: 9002}
server: {http: 8097, grpc: 8098}
minion: {http: 9514}
broker: {http: 8099, postgres: 5433}
{{- end }}

{{/* The DNS suffix of a pod's host name. Takes the root context and a role. */}}
{{- define "alluvium.domain" -}}
{{- $ := first . -}}
{{ include "alluvium.name" $ }}-{{ last . }}-pods.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}
{{- end }}

{{/* A role's flags as a map. Takes the root context and a role. The image sets the listen addresses. */}}
{{- define "alluvium.flags" -}}
{{- $ := first . }}
{{- $role := last . }}
{{- $peers := list }}
{{- $controllers := list }}
{{- range until (int $.Values.controller.replicas) }}
  {{- $host := printf "%s-controller-%d.%s" (include "alluvium.name" $) . (include "alluvium.domain" (list $ "controller")) }}
  {{- $peers = append $peers (printf "Controller_%s_9000=%s:9001=%s:9002" $host $host $host) }}
  {{- $controllers = append $controllers (printf "%s:9002" $host) }}
{{- end }}
log-format: json
advertise-host: $(POD_NAME).{{ include "alluvium.domain" (list $ $role) }}
cluster-secret-file: /etc/alluvium/secrets/cluster-secret
{{- if eq $role "controller" }}
peers: {{ join "," $peers }}
{{- else }}
controllers: {{ join "," $controllers }}
{{- end }}
{{- if $.Values.tls.secret }}
cluster-certs: /etc/alluvium/certs
cluster-tls: {{ $.Values.tls.mode }}
{{- end }}
{{- if and $.Values.identitySecret (has $role (list "controller" "broker")) }}
identity-file: /etc/alluvium/identity/identity.yaml
{{- end }}
{{- with $.Values.s3Endpoint }}
s3-endpoint: {{ quote . }}
{{- end }}
{{- if ne $role "broker" }}
deep-store: {{ required "deepStore is missing: s3://bucket/prefix" $.Values.deepStore | quote }}
{{- else }}
spill-dir: /var/lib/alluvium/spill
  {{- if $.Values.broker.tlsSecret }}
tls-cert: /etc/alluvium/tls/tls.crt
tls-key: /etc/alluvium/tls/tls.key
  {{- else }}
tls-dir: /var/lib/alluvium
  {{- end }}
{{- end }}
{{- end }}
