{{- /* Before pods are restarted or deleted, this job checks that none is down, and has the last
nodes leave if replicas is lower. It asks the cluster itself, because lookup finds nothing under
Argo CD, which runs it before each sync, even the first. It is left out only if lookup shows that
there is nothing to lose: no pod is ready, and none is deleted. */}}
{{- $name := include "miruvor.name" . }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $shrinks := gt (dig "spec" "replicas" 0 $set | int) (int .Values.replicas) }}
{{- $needed := or (not $set) $shrinks (dig "status" "readyReplicas" 0 $set) }}
{{- if and $needed (or $shrinks (not .Values.unsafeSkipPrepare)) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-prepare
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{- include "miruvor.scaledown" . | nindent 8 }}
    spec:
      restartPolicy: Never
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
            - prepare
            - {{ $name }}
            - {{ .Values.replicas | quote }}
            - --if-resolves={{ $name }}.{{ .Release.Namespace }}.svc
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
          envFrom: [{secretRef: {name: {{ . }}, optional: true}}]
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
            optional: true
      {{- end }}
{{- end }}
