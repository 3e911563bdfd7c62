apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "miruvor.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "miruvor.selector" . | nindent 6 }}
