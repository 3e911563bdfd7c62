{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "miruvor.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "miruvor.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: client
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels: {{- include "miruvor.scaledown" $ | nindent 14 }}
      {{- end }}
    - ports:
        - port: metrics
    - ports:
        - port: client
        - port: peer
      from:
        - podSelector:
            matchLabels: {{- include "miruvor.selector" . | nindent 14 }}
{{- end }}
