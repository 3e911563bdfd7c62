{{- $name := include "miruvor.name" . }}
# For clients: any ready node answers for all.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
  {{- with .Values.service }}{{ with .annotations }}
  annotations: {{- include "miruvor.texts" . | trim | nindent 4 }}
  {{- end }}{{ end }}
spec:
  {{- with .Values.service }}
  type: {{ .type | default "ClusterIP" }}
  {{- end }}
  selector: {{- include "miruvor.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
---
# For the nodes, which find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "miruvor.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "miruvor.selector" . | nindent 4 }}
  ports:
    - name: client
      port: 2379
      targetPort: client
    - name: peer
      port: 2380
      targetPort: peer
    - name: metrics
      port: 2381
      targetPort: metrics
