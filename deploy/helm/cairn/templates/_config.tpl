{{/* The configuration file that all nodes share. What differs between the pods is in their variables. */}}
{{- define "cairn.config" -}}
data_dir: /data/node
admin.listen: 0.0.0.0:8379
admin.hosts: {{ include "cairn.serviceHosts" . }}
peer.listen: 0.0.0.0:7379
client.cluster_listen: 0.0.0.0:9379
{{- if (.Values.sentinel).enabled }}
client.sentinel_listen: 0.0.0.0:26379
{{- end }}
{{- if .Values.tls.enabled }}
client.listen: "off"
client.tls_listen: 0.0.0.0:6379
peer.tls: {{ .Values.tls.peer }}
admin.tls: {{ .Values.tls.admin }}
tls.cert_file: /run/cairn/tls/tls.crt
tls.key_file: /run/cairn/tls/tls.key
tls.ca_file: /run/cairn/tls/ca.crt
{{- else }}
client.listen: 0.0.0.0:6379
{{- end }}
{{- with .Values.backup.stores }}
backup.stores: {{ toJson . }}
{{- end }}
{{- if .Values.backup.credentialsSecret }}
backup.credentials_file: /run/cairn/backup-credentials/credentials
{{- end }}
{{- if .Values.backup.keySecret }}
backup.key_file: /run/cairn/backup-key/backup.key
{{- end }}
{{- if .Values.backup.caSecret }}
backup.ca_file: /run/cairn/backup-ca/ca.crt
{{- end }}
{{- range $name, $value := .Values.config }}
  {{- if kindIs "map" $value }}
    {{- range $inner, $innerValue := $value }}
{{ include "cairn.configLine" (list (printf "%s.%s" $name $inner) $innerValue $) }}
    {{- end }}
  {{- else }}
{{ include "cairn.configLine" (list $name $value $) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* One key of the value `config`, given as a list of its name, its value and the chart's context. */}}
{{- define "cairn.configLine" -}}
{{- $key := first . -}}
{{- if regexMatch "^(requirepass.*|peer\\.secret.*|admin\\.token)$" $key -}}
  {{- fail (printf "config: %s is a secret, and belongs into the Secret of existingSecret" $key) -}}
{{- else if regexMatch "^(data_dir|.*[._](listen|advertise)|admin\\.(hosts|tls)|peer\\.tls|tls\\..*|cluster\\.(zone|machine)|backup\\.(stores|.*_file))$" $key -}}
  {{- fail (printf "config: the chart sets %s; see its other values" $key) -}}
{{- else if not (has $key ((last .).Files.Lines "config-keys.txt")) -}}
  {{- fail (printf "config: %s is no key of Cairn %s; `cairnd config keys` lists them" $key (last .).Chart.AppVersion) -}}
{{- end -}}
{{ $key }}: {{ index . 1 | toJson }}
{{- end }}
