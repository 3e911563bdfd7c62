{{- /* The same values as a file for Docker Compose. It is no object of Kubernetes, so it is
rendered alone: helm template --set compose=true --show-only templates/compose.yaml */}}
{{- if .Values.compose }}
{{- if or .Values.tls.secret .Values.restore }}
{{- fail "tls.secret and restore are for Kubernetes alone: leave them out with compose" }}
{{- end }}
{{- $founders := list }}{{ $members := list }}
{{- range $n := untilStep 1 (add1 .Values.initialReplicas | int) 1 }}
{{- $founders = append $founders (printf "n%d=n%d:2380" $n $n) }}
{{- end }}
{{- /* A single founder that has lost its volume finds the cluster at the nodes that came later. */}}
{{- range $n := untilStep 1 (add1 (min .Values.replicas 3 | max .Values.initialReplicas) | int) 1 }}
{{- $members = append $members (printf "n%d:2380" $n) }}
{{- end }}
{{- $nodes := untilStep 1 (add1 .Values.replicas | int) 1 }}
# Nodes on one machine, for trials and tests. Clients: localhost:2379, 22379, 32379 and so on.
name: {{ include "miruvor.name" . }}

x-node: &node
  image: {{ .Values.image.repository }}:${MIRUVOR_VERSION:-{{ .Values.image.tag | default .Chart.AppVersion }}}
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  environment: &settings
    MIRUVOR_CLIENT: :2379
    MIRUVOR_PEER: :2380
    MIRUVOR_INITIAL_CLUSTER: {{ join "," $founders }}
    MIRUVOR_INITIAL_CLUSTER_TOKEN: compose
    MIRUVOR_JOIN: {{ join "," $members }}
    {{- with .Values.backup }}{{ if .to }}
    MIRUVOR_BACKUP_TO: {{ .to | replace "$" "$$" | quote }}
    MIRUVOR_BACKUP_EVERY: {{ .every | default "1h" | quote }}
    MIRUVOR_BACKUP_KEEP: {{ .keep | default "7d" | quote }}
    {{- with .encryptTo }}
    MIRUVOR_BACKUP_ENCRYPT_TO: {{ include "miruvor.text" . | quote }}
    {{- end }}
    {{- with .credentials }}
    MIRUVOR_S3_CREDENTIALS: {{ . }}
    {{- end }}
    # These come from the environment of docker compose.
    AWS_ACCESS_KEY_ID:
    AWS_SECRET_ACCESS_KEY:
    AWS_REGION:
    {{- end }}{{ end }}
    {{- range $setting, $value := .Values.settings }}
    {{ include "miruvor.variable" $setting }}: {{ include "miruvor.text" $value | replace "$" "$$" | quote }}
    {{- end }}
  healthcheck:
    test: [CMD, miruvor, status]
    interval: 10s
    timeout: 15s
    start_period: 30s

services:
  {{- range $n := $nodes }}
  n{{ $n }}:
    <<: *node
    environment:
      <<: *settings
      MIRUVOR_NAME: n{{ $n }}
      {{- if gt $n (len $founders) }}
      MIRUVOR_ADVERTISE_PEER: n{{ $n }}:2380
      {{- end }}
    {{- /* 72379 is no port. */}}
    {{- if le $n 6 }}
    ports: ["127.0.0.1:{{ if gt $n 1 }}{{ $n }}{{ end }}2379:2379"]
    {{- end }}
    volumes: ["n{{ $n }}:/var/lib/miruvor"]
  {{- end }}

volumes:
  {{- range $n := $nodes }}
  n{{ $n }}:
  {{- end }}
{{- end }}
