{{- with .Values.serviceAccount }}
{{- if .create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .name | default (include "miruvor.name" $) | quote }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- include "miruvor.texts" . | trim | nindent 4 }}
  {{- end }}
{{- else if .annotations }}
{{- fail "serviceAccount.annotations needs serviceAccount.create=true" }}
{{- end }}
{{- end }}
