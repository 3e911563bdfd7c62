{{/* The name of everything in the release. */}}
{{- define "miruvor.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 40 | trimSuffix "-" }}{{ end }}
{{- end }}

{{/* What pods are found by. It can't be changed in a StatefulSet. */}}
{{- define "miruvor.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The job before an upgrade. It must not match the selector of the services, and must match the
network policy of the installed release. */}}
{{- define "miruvor.scaledown" -}}
app.kubernetes.io/name: {{ .Chart.Name }}-scale-down
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "miruvor.labels" -}}
{{ include "miruvor.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | quote }}
{{- end }}

{{/* A value as text. Helm reads the numbers of a file as floating-point ones, and would write
8589934592 as 8.589934592e+09. */}}
{{- define "miruvor.text" -}}
{{- if kindIs "slice" . }}
{{- range $i, $item := . }}{{ if $i }},{{ end }}{{ include "miruvor.text" $item }}{{ end }}
{{- else if and (kindIs "float64" .) (eq (floor .) .) }}{{ printf "%.0f" . }}
{{- else }}{{ . }}{{ end }}
{{- end }}

{{/* The variable of a setting. */}}
{{- define "miruvor.variable" -}}
MIRUVOR_{{ . | upper | replace "-" "_" }}
{{- end }}

{{/* Labels and the like: Kubernetes refuses those that are numbers, true or false. */}}
{{- define "miruvor.texts" -}}
{{- range $name, $value := . }}
{{ $name | quote }}: {{ include "miruvor.text" $value | quote }}
{{- end }}
{{- end }}

{{/* The domain of the pods. */}}
{{- define "miruvor.domain" -}}
{{ include "miruvor.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The nodes that create the cluster, as --initial-cluster has them. */}}
{{- define "miruvor.founders" -}}
{{- $name := include "miruvor.name" . }}{{ $domain := include "miruvor.domain" . }}
{{- range $i := until (int .Values.initialReplicas) }}
{{- if $i }},{{ end }}{{ $name }}-{{ $i }}={{ $name }}-{{ $i }}.{{ $domain }}:2380
{{- end }}
{{- end }}

{{/* Whom a new node asks to let it in, as --join has them. A single founder that has lost its
volume finds the cluster at the pods that came later. */}}
{{- define "miruvor.members" -}}
{{- $name := include "miruvor.name" . }}{{ $domain := include "miruvor.domain" . }}
{{- range $i := until (int (max 3 .Values.initialReplicas)) }}
{{- if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $domain }}:2380
{{- end }}
{{- end }}

{{/* new, or existing once an upgrade has seen a ready pod. A cluster in memory is founded again
whenever all pods have stopped. */}}
{{- define "miruvor.state" -}}
{{- $name := include "miruvor.name" . }}
{{- $state := "new" }}
{{- if and .Release.IsUpgrade (ne (dig "durability" "" (.Values.settings | default dict)) "memory") }}
{{- $state = dig "data" "state" "new" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-state")) }}
{{- if dig "status" "readyReplicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $state = "existing" }}
{{- end }}
{{- end }}
{{- .Values.initialClusterState | default $state }}
{{- end }}

{{/* The backup that empty pods restore. An existing cluster has none: pods that lost their volumes
would found it again, with old data and revisions that clients have seen. */}}
{{- define "miruvor.restore" -}}
{{- if and .Values.restore (ne (include "miruvor.state" .) "existing") }}{{ .Values.restore }}{{ end }}
{{- end }}

{{- define "miruvor.image" -}}
"{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- end }}

{{/* The settings of a node, as arguments. */}}
{{- define "miruvor.args" -}}
{{- $name := include "miruvor.name" . }}{{ $domain := include "miruvor.domain" . -}}
- --name=$(POD)
- --data=/var/lib/miruvor
- --client=:2379
- --peer=:2380
- --metrics=:2381
- --advertise-client=$(POD).{{ $domain }}:2379
- --advertise-peer=$(POD).{{ $domain }}:2380
- --initial-cluster-token={{ .Release.Namespace }}-{{ $name }}
# The same for all: nodes that the first list does not name join the others.
- --initial-cluster={{ include "miruvor.founders" . }}
- --join={{ include "miruvor.members" . }}
{{- if .Values.tls.secret }}
- --cert-file=/etc/miruvor/tls.crt
- --key-file=/etc/miruvor/tls.key
- --client-ca-file=/etc/miruvor/ca.crt
- --peer-ca-file=/etc/miruvor/ca.crt
{{- if .Values.tls.clientCertRequired }}
- --client-cert-required
{{- end }}
{{- end }}
{{- with .Values.backup }}{{ if .to }}
- {{ printf "--backup-to=%s" .to | quote }}
- --backup-every={{ .every | default "1h" }}
- --backup-keep={{ .keep | default "7d" }}
{{- with .encryptTo }}
- {{ printf "--backup-encrypt-to=%s" (include "miruvor.text" .) | quote }}
{{- end }}
{{- end }}{{ end }}
{{- end }}

{{- define "miruvor.env" -}}
- name: POD
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
# For commands that are run in the container.
{{- if .Values.tls.secret }}
- name: MIRUVOR_ENDPOINTS
  value: https://localhost:2379
- name: MIRUVOR_CACERT
  value: /etc/miruvor/ca.crt
- name: MIRUVOR_CERT
  value: /etc/miruvor/tls.crt
- name: MIRUVOR_KEY
  value: /etc/miruvor/tls.key
{{- else }}
- name: MIRUVOR_ENDPOINTS
  value: localhost:2379
{{- end }}
{{- with .Values.backup }}{{ if .secret }}
# Kubernetes updates these files when the secret changes, but not variables.
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" }}
- name: {{ . }}_FILE
  value: /etc/miruvor-store/{{ . }}
{{- end }}
{{- end }}{{ end }}
{{- with .Values.backup }}{{ with .credentials }}
- name: MIRUVOR_S3_CREDENTIALS
  value: {{ . }}
{{- end }}{{ end }}
{{- range $setting, $value := .Values.settings }}
- name: {{ include "miruvor.variable" $setting }}
  value: {{ include "miruvor.text" $value | quote }}
{{- end }}
{{- end }}

{{- define "miruvor.confined" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{- define "miruvor.mounts" -}}
- name: data
  mountPath: /var/lib/miruvor
{{- if .Values.tls.secret }}
- name: tls
  mountPath: /etc/miruvor
  readOnly: true
{{- end }}
{{- with .Values.backup }}{{ if .secret }}
- name: store
  mountPath: /etc/miruvor-store
  readOnly: true
{{- end }}{{ end }}
{{- end }}
