{{- /* Once the cluster has run, a pod with a new volume must not found another one. The value is
not in the pod template, where its change would restart all pods. A cluster in memory is founded
again whenever all pods have stopped. */}}
{{- $name := include "miruvor.name" . }}
{{- $state := "new" }}
{{- if and .Release.IsUpgrade (ne (dig "durability" "" (.Values.settings | default dict)) "memory") }}
{{- $state = dig "data" "state" "new" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-state")) }}
{{- if dig "status" "readyReplicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $state = "existing" }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
data:
  state: {{ .Values.initialClusterState | default $state }}
