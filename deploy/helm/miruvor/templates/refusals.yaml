{{- /* Values that would expose the keys or a password, or name other founders. */}}
{{- $service := .Values.service | default dict }}
{{- if and (has $service.type (list "LoadBalancer" "NodePort")) (not .Values.tls.secret) (not $service.allowPlaintext) }}
{{- fail (printf "without TLS, a %s lets whoever reaches it read and change all keys: set tls.secret, or service.allowPlaintext=true if only a trusted network reaches it" $service.type) }}
{{- end }}
{{- range $setting, $value := .Values.settings }}
{{- if and $value (has (include "miruvor.variable" $setting) (list "MIRUVOR_FOLLOW_USER" "MIRUVOR_PASSWORD")) (not $.Values.compose) }}
{{- fail (printf "settings.%s would show the password to all who may list pods: put it into a secret, and name that in follow.userSecret or adminSecret" $setting) }}
{{- end }}
{{- end }}
{{- if and .Release.IsUpgrade (eq (include "miruvor.state" .) "existing") }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "miruvor.name" .) }}
{{- range dig "spec" "template" "spec" "containers" list $running }}{{ range .args }}
{{- if and (hasPrefix "--initial-cluster=" .) (ne (len (splitList "," .)) (int $.Values.initialReplicas)) }}
{{- fail (printf "initialReplicas is %v, but %d nodes have founded the cluster: set it back, and change replicas to resize the cluster" $.Values.initialReplicas (len (splitList "," .))) }}
{{- end }}
{{- end }}{{ end }}
{{- end }}
