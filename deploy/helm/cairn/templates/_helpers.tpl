{{/* `helm upgrade --reuse-values` lacks the values that are newer than the release. So those are read as (.Values.a).b. */}}

{{/* The name of the StatefulSet and of the clients' Service. Kubernetes makes no pods for a name above 52 characters. */}}
{{- define "cairn.name" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-cairn" .Release.Name) (contains "cairn" .Release.Name)) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS name of the clients' Service. */}}
{{- define "cairn.serviceHost" -}}
{{ include "cairn.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Every name of the Services for clients and for the admin API, as a JSON list. */}}
{{- define "cairn.serviceHosts" -}}
{{- $hosts := list -}}
{{- range $name := list (include "cairn.name" .) (printf "%s-admin" (include "cairn.name" .)) -}}
  {{- $short := printf "%s.%s" $name $.Release.Namespace -}}
  {{- $hosts = concat $hosts (list $name $short (printf "%s.svc" $short) (printf "%s.svc.%s" $short $.Values.clusterDomain)) -}}
{{- end -}}
{{- concat $hosts .Values.extraHosts | toJson -}}
{{- end }}

{{/* It is "true" if the clients' Service has the admin port too, and else empty. */}}
{{- define "cairn.serviceHasAdmin" -}}
{{- if or (ne .Values.service.type "LoadBalancer") .Values.service.publishAdmin }}true{{ end -}}
{{- end }}

{{/* The service account of the pods, or nothing for the default one. */}}
{{- define "cairn.serviceAccount" -}}
{{- (.Values.serviceAccount).name | default (ternary "" (include "cairn.name" .) (empty (.Values.serviceAccount).create)) -}}
{{- end }}

{{/* The domain in which the headless Service gives each pod a name. */}}
{{- define "cairn.podDomain" -}}
{{ include "cairn.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "cairn.tlsSecret" -}}
{{ .Values.tls.secretName | default (printf "%s-tls" (include "cairn.name" .)) }}
{{- end }}

{{- define "cairn.labels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The labels that select the nodes, and not the pods of the Jobs. An upgrade cannot change them. */}}
{{- define "cairn.nodeLabels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{/* What the pods of the nodes and of the Jobs share. It meets the Pod Security Standard "restricted". */}}
{{- define "cairn.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.assignedIds }}{{ $context = merge $context (dict "runAsUser" 637 "runAsGroup" 637 "fsGroup" 637) }}{{ end }}
{{- range $field, $value := .Values.podSecurityContext }}{{ $_ := set $context $field $value }}{{ end }}
securityContext: {{- toYaml $context | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- end }}

{{/* The pod of a Job runs on the hosts on which the nodes may. */}}
{{- define "cairn.jobSettings" -}}
{{ include "cairn.podSettings" . }}
restartPolicy: Never
{{- with (.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{- define "cairn.containerSettings" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* The Secrets of a node, as a JSON object from the folder below /run/cairn to the Secret's name. */}}
{{- define "cairn.nodeSecrets" -}}
{{- $secrets := dict "auth" (required "existingSecret must name a Secret with the keys password, peer-secret and token" .Values.existingSecret) -}}
{{- if .Values.tls.enabled }}{{ $_ := set $secrets "tls" (include "cairn.tlsSecret" .) }}{{ end -}}
{{- with .Values.backup.credentialsSecret }}{{ $_ := set $secrets "backup-credentials" . }}{{ end -}}
{{- with .Values.backup.keySecret }}{{ $_ := set $secrets "backup-key" . }}{{ end -}}
{{- with .Values.backup.caSecret }}{{ $_ := set $secrets "backup-ca" . }}{{ end -}}
{{- toJson $secrets -}}
{{- end }}

{{/* Fails on values that would have no effect, or with which no node would work. */}}
{{- define "cairn.checkValues" -}}
{{- $backup := .Values.backup -}}
{{- if and (not .Values.tls.enabled) (or .Values.tls.secretName .Values.tls.issuerRef) -}}
  {{- fail "tls.secretName and tls.issuerRef need tls.enabled" -}}
{{- else if and $backup.stores (not $backup.credentialsSecret) -}}
  {{- fail "backup.stores needs backup.credentialsSecret" -}}
{{- else if and $backup.schedule.every (not $backup.stores) -}}
  {{- fail "backup.schedule needs backup.stores" -}}
{{- else if and $backup.schedule.at (not $backup.schedule.every) -}}
  {{- fail "backup.schedule.at needs backup.schedule.every" -}}
{{- else if and $backup.schedule.beforeFlush (not $backup.schedule.every) -}}
  {{- fail "backup.schedule.beforeFlush needs backup.schedule.every" -}}
{{- else if and (or $backup.schedule.keepLast $backup.schedule.keepFor) (not $backup.schedule.every) -}}
  {{- fail "backup.schedule.keepLast and keepFor need backup.schedule.every" -}}
{{- else if and (.Values.serviceAccount).annotations (not (.Values.serviceAccount).create) -}}
  {{- fail "serviceAccount.annotations needs serviceAccount.create" -}}
{{- else if and (or (.Values.podMonitor).labels (.Values.podMonitor).tokenSecret) (not (.Values.podMonitor).enabled) -}}
  {{- fail "podMonitor.labels and podMonitor.tokenSecret need podMonitor.enabled" -}}
{{- else if and (.Values.podMonitor).enabled (has (.Values.podMonitor.tokenSecret | default "") (list "" .Values.existingSecret)) -}}
  {{- fail "podMonitor.enabled needs podMonitor.tokenSecret, a Secret other than existingSecret. Give its key token what `cairnd urls metrics-token` prints in a pod" -}}
{{- end -}}
{{- end }}
