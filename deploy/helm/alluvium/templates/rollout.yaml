{{- if .Values.upgrade.ordered }}
{{- $name := include "alluvium.name" . }}
{{- $sets := list }}
{{- range list "controller" "server" "minion" "broker" }}
{{- $sets = append $sets (printf "%s-%s" $name .) }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-rollout
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-rollout
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson $sets }}, verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-rollout
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-rollout, namespace: {{ quote .Release.Namespace }}}
{{- range $hook, $order := dict "upgrade" $sets "rollback" (reverse $sets) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # Upgrade and rollback share the Job name, so a rollback replaces a stuck upgrade Job.
  name: {{ $name }}-rollout
  annotations:
    helm.sh/hook: post-{{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  template:
    spec:
      {{- include "alluvium.pod" $ | nindent 6 }}
      serviceAccountName: {{ $name }}-rollout
      restartPolicy: OnFailure
      nodeSelector: {{ toJson $.Values.controller.nodeSelector }}
      tolerations: {{ toJson $.Values.controller.tolerations }}
      containers:
        - name: rollout
          {{- include "alluvium.image" $ | nindent 10 }}
          args: {{ prepend $order "rollout" | toJson }}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 128Mi}
{{- end }}
{{- end }}
