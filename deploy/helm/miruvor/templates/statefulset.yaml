{{- $name := include "miruvor.name" . }}
{{- $domain := include "miruvor.domain" . }}
{{- if and .Release.IsInstall (lt (int .Values.replicas) (int .Values.initialReplicas)) }}
{{- fail (printf "replicas is %v, but initialReplicas is %v: the cluster begins when that many nodes run" .Values.replicas .Values.initialReplicas) }}
{{- end }}
{{- $restore := include "miruvor.restore" . }}
{{- if and $restore (gt (int .Values.replicas) (int .Values.initialReplicas)) }}
{{- fail "restore is for the nodes of initialReplicas: leave it out, and then raise replicas" }}
{{- end }}
{{- $settings := .Values.settings | default dict }}
{{- $copies := dig "replicas" 3 $settings | int }}
{{- if and (gt (int .Values.replicas) $copies) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) (not .Values.spread.skipZoneCheck) (not .Values.compose) }}
{{- fail (printf "before Kubernetes 1.35 pods do not know their zone, so with %v pods one zone may get most of a shard's %d replicas. Set replicas and settings.replicas to the same odd number, or spread.skipZoneCheck=true if there is one zone or you label the pods yourself: see Zones in docs/guide/helm.md" .Values.replicas $copies) }}
{{- end }}
{{- $stopWait := .Values.stopWaitSeconds | default 86400 | int }}
{{- $restoreKey := and $restore .Values.restoreKeySecret }}
{{- $follow := .Values.follow | default dict }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "miruvor.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  # The first start needs all nodes at once. Kubernetes then restarts a pod even while another is
  # down, so the node itself waits: see --stop-wait.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "miruvor.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "miruvor.selector" . | nindent 8 }}
        {{- with .Values.labels }}{{ include "miruvor.texts" . | trim | nindent 8 }}{{ end }}
      {{- with .Values.annotations }}
      annotations: {{- include "miruvor.texts" . | trim | nindent 8 }}
      {{- end }}
    spec:
      {{- with .Values.serviceAccount }}{{ if or .create .name }}
      serviceAccountName: {{ .name | default $name | quote }}
      {{- end }}{{ end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $stopWait 60 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.spread.machines }}
          labelSelector:
            matchLabels: {{- include "miruvor.selector" . | nindent 14 }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.spread.zones }}
          labelSelector:
            matchLabels: {{- include "miruvor.selector" . | nindent 14 }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- include "miruvor.texts" . | trim | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      containers:
        - name: miruvor
          image: {{ include "miruvor.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - start
            {{- include "miruvor.args" . | nindent 12 }}
            - --stop-wait={{ $stopWait }}s
            {{- if not $settings.label }}
            - --label=zone=$(ZONE)
            {{- end }}
            {{- with $follow.endpoints }}
            - {{ printf "--follow=%s" (include "miruvor.text" .) | quote }}
            {{- end }}
            {{- if $follow.tlsSecret }}
            - --follow-cacert=/etc/miruvor-follow/ca.crt
            {{- if dig "clientCert" true $follow }}
            - --follow-cert=/etc/miruvor-follow/tls.crt
            - --follow-key=/etc/miruvor-follow/tls.key
            {{- end }}
            {{- end }}
          env: {{- include "miruvor.env" . | nindent 12 }}
            {{- with $follow.userSecret }}
            - name: MIRUVOR_FOLLOW_USER
              valueFrom:
                secretKeyRef: {name: {{ . | quote }}, key: MIRUVOR_FOLLOW_USER}
            {{- end }}
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- if not (hasKey $settings "initial-cluster-state") }}
            - name: MIRUVOR_INITIAL_CLUSTER_STATE
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-state, key: state}
            {{- end }}
          {{- with .Values.backup }}{{ with .secret }}
          envFrom: [{secretRef: {name: {{ . }}}}]
          {{- end }}{{ end }}
          ports:
            - name: client
              containerPort: 2379
            - name: peer
              containerPort: 2380
            - name: metrics
              containerPort: 2381
          startupProbe:
            httpGet:
              path: /livez
              port: metrics
            periodSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: metrics
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "miruvor.confined" . | nindent 12 }}
          volumeMounts: {{- include "miruvor.mounts" . | nindent 12 }}
            {{- if $follow.tlsSecret }}
            - name: follow
              mountPath: /etc/miruvor-follow
              readOnly: true
            {{- end }}
      {{- if $restore }}
      initContainers:
        - name: restore
          image: {{ include "miruvor.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - restore
            - {{ $restore | quote }}
            - --if-empty
            {{- if $restoreKey }}
            - --decrypt-with=/etc/miruvor-restore/backup.key
            {{- end }}
            - --bump-revision={{ include "miruvor.text" (.Values.restoreBump | default "auto") }}
            {{- include "miruvor.args" . | nindent 12 }}
          env: {{- include "miruvor.env" . | nindent 12 }}
          {{- with .Values.backup }}{{ with .secret }}
          envFrom: [{secretRef: {name: {{ . }}}}]
          {{- end }}{{ end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "miruvor.confined" . | nindent 12 }}
          volumeMounts: {{- include "miruvor.mounts" . | nindent 12 }}
            {{- if $restoreKey }}
            - name: restore-key
              mountPath: /etc/miruvor-restore
              readOnly: true
            {{- end }}
      {{- end }}
      {{- $store := dig "secret" "" (.Values.backup | default dict) }}
      {{- if or .Values.tls.secret $store $restoreKey $follow.tlsSecret }}
      volumes:
        {{- range $volume, $secret := dict "tls" .Values.tls.secret "store" $store "restore-key" $restoreKey "follow" $follow.tlsSecret }}
        {{- if $secret }}
        - name: {{ $volume }}
          secret:
            secretName: {{ $secret }}
            defaultMode: 0440
        {{- end }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
