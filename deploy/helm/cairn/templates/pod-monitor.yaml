{{- if (.Values.podMonitor).enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "cairn.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | fromYaml | merge (dict) (.Values.podMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name  # The rules of deploy/prometheus-alerts.yaml look for job="cairn".
  selector:
    matchLabels: {{- include "cairn.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.podMonitor.interval | default "15s" }}
      authorization:
        credentials: {name: {{ .Values.podMonitor.tokenSecret | quote }}, key: token}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: cairn-node
        ca:
          secret: {name: {{ include "cairn.tlsSecret" . | quote }}, key: ca.crt}
      {{- end }}
{{- end }}
