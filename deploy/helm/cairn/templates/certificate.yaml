{{- if .Values.tls.issuerRef -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "cairn.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  secretName: {{ include "cairn.tlsSecret" . | quote }}
  issuerRef: {{- toYaml .Values.tls.issuerRef | nindent 4 }}
  commonName: cairn-node
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  # Nodes know each other by the name cairn-node. Loopback is for the command line in a pod, and for a forwarded port.
  ipAddresses: [127.0.0.1]
  dnsNames:
    - cairn-node
    - localhost
    - "*.{{ include "cairn.podDomain" . }}"
    {{- range include "cairn.serviceHosts" . | fromJsonArray }}
    - {{ . | quote }}
    {{- end }}
{{- end }}
