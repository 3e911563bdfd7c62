{{- /* Once the cluster has run, a pod with a new volume must not found another one. The value is
not in the pod template, where its change would restart all pods. */}}
{{- $name := include "miruvor.name" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-state
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
data:
  state: {{ include "miruvor.state" . }}
