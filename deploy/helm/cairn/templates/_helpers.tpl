{{/* The name of the StatefulSet and of the clients' Service. Kubernetes makes no pods for a name above 52 characters. */}}
{{- define "cairn.name" -}}
{{- ternary .Release.Name (printf "%s-cairn" .Release.Name) (contains "cairn" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS name of the clients' Service. */}}
{{- define "cairn.serviceHost" -}}
{{ include "cairn.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Every name of the clients' Service, as a JSON list. */}}
{{- define "cairn.serviceHosts" -}}
{{- $name := include "cairn.name" . -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{- concat (list $name $short (printf "%s.svc" $short) (include "cairn.serviceHost" .)) .Values.extraHosts | toJson -}}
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
{{- end }}

{{/* The labels that select the nodes, and not the pod of the Job. An upgrade cannot change them. */}}
{{- define "cairn.nodeLabels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{/* What the pods of the nodes and of the Job share. It meets the Pod Security Standard "restricted". */}}
{{- define "cairn.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 637
  runAsGroup: 637
  fsGroup: 637
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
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
{{- else if and $backup.schedule.beforeFlush (not $backup.schedule.every) -}}
  {{- fail "backup.schedule.beforeFlush needs backup.schedule.every" -}}
{{- else if and (or $backup.schedule.keepLast $backup.schedule.keepFor) (not $backup.schedule.every) -}}
  {{- fail "backup.schedule.keepLast and keepFor need backup.schedule.every" -}}
{{- end -}}
{{- end }}
