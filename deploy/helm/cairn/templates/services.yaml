# Clients connect here, and reach any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "cairn.nodeLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 6379, targetPort: client}
    {{- if include "cairn.serviceHasAdmin" . }}
    - {name: admin, port: 8379, targetPort: admin}
    {{- end }}
    {{- if (.Values.sentinel).enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
---
# The admin API and the console. Many answers are about the node that is asked, so a client stays with one pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn.name" . }}-admin
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  sessionAffinity: ClientIP
  selector: {{- include "cairn.nodeLabels" . | nindent 4 }}
  ports:
    - {name: admin, port: 8379, targetPort: admin}
---
# This Service gives each pod its DNS name. No pod gets ready before the others reach it, so the names must not wait for that.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "cairn.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "cairn.nodeLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 6379, targetPort: client}
    - {name: peer, port: 7379, targetPort: peer}
    - {name: admin, port: 8379, targetPort: admin}
    - {name: cluster, port: 9379, targetPort: cluster}
    {{- if (.Values.sentinel).enabled }}
    - {name: sentinel, port: 26379, targetPort: sentinel}
    {{- end }}
