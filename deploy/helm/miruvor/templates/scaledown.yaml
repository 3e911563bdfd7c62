{{- /* With fewer replicas than before, the last nodes leave the cluster before their pods are
deleted. Without access to a Kubernetes cluster, as in helm template, this is empty. */}}
{{- $name := include "miruvor.name" . }}
{{- $had := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int }}
{{- if gt $had (int .Values.replicas) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-down
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    metadata:
      labels: {{- include "miruvor.scaledown" . | nindent 8 }}
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- include "miruvor.texts" . | trim | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: miruvor
          image: {{ include "miruvor.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - node
            - remove
            - --wait
            - --if-exists
            {{- range $i := until (int (sub $had .Values.replicas)) }}
            - {{ $name }}-{{ sub (sub $had 1) $i }}
            {{- end }}
          env:
            - name: MIRUVOR_ENDPOINTS
              value: {{ if .Values.tls.secret }}https{{ else }}http{{ end }}://{{ $name }}.{{ .Release.Namespace }}.svc:2379
            {{- if .Values.tls.secret }}
            - name: MIRUVOR_CACERT
              value: /etc/miruvor/ca.crt
            - name: MIRUVOR_CERT
              value: /etc/miruvor/tls.crt
            - name: MIRUVOR_KEY
              value: /etc/miruvor/tls.key
            {{- end }}
          {{- with .Values.adminSecret }}
          envFrom: [{secretRef: {name: {{ . }}}}]
          {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext: {{- include "miruvor.confined" . | nindent 12 }}
          {{- if .Values.tls.secret }}
          volumeMounts:
            - name: tls
              mountPath: /etc/miruvor
              readOnly: true
          {{- end }}
      {{- with .Values.tls.secret }}
      volumes:
        - name: tls
          secret:
            secretName: {{ . }}
            defaultMode: 0440
      {{- end }}
{{- end }}
