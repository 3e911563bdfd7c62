{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "miruvor.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "miruvor.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ include "miruvor.texts" . | trim | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "miruvor.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
{{- end }}
