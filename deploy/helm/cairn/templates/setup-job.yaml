{{- $schedule := .Values.backup.schedule -}}
{{- $firstPod := printf "%s-0.%s" (include "cairn.name" .) (include "cairn.podDomain" .) -}}
{{- /* A certificate of the user's may lack the name of the admin Service. */ -}}
{{- $host := include "cairn.serviceHasAdmin" . | empty | ternary $firstPod (include "cairn.serviceHost" .) -}}
{{- if or .Values.users.secretName $schedule.every -}}
# Users and schedules are data of the cluster and no configuration of a node, so a Job sets them through the admin API.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "cairn.name" . }}-setup
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 6
  activeDeadlineSeconds: 900
  template:
    metadata:
      labels:
        {{- include "cairn.labels" . | nindent 8 }}
        app.kubernetes.io/component: setup
    spec:
      {{- include "cairn.jobSettings" . | nindent 6 }}
      {{- with include "cairn.serviceAccount" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      containers:
        - name: setup
          {{- include "cairn.containerSettings" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              set -- --address {{ $host }}:8379 --token-file /run/cairn/auth/token
              {{- if .Values.tls.enabled }} --cacert /run/cairn/tls/ca.crt{{ end }}
              until cairnd probe --only-ranges "$@"; do sleep 1; done
              {{- if .Values.users.secretName }}
              cairnd acl import /run/cairn/users/users.acl "$@"
              {{- end }}
              {{- if eq $schedule.every "off" }}
              cairnd backup schedule --off "$@"
              {{- else if $schedule.every }}
              cairnd backup schedule --every {{ $schedule.every }}
              {{- " " }}--at {{ $schedule.at | default "off" }}
              {{- " " }}--keep-last {{ int $schedule.keepLast | default "off" }}
              {{- " " }}--keep-for {{ $schedule.keepFor | default "off" }}
              {{- if $schedule.beforeFlush }} --before-flush{{ else }} --no-before-flush{{ end }} "$@"
              {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: auth, mountPath: /run/cairn/auth, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /run/cairn/tls, readOnly: true}
            {{- end }}
            {{- if .Values.users.secretName }}
            - {name: users, mountPath: /run/cairn/users, readOnly: true}
            {{- end }}
      # The Job sees neither the peer secret nor the key of the nodes' certificate.
      volumes:
        - name: auth
          secret: {secretName: {{ .Values.existingSecret | quote }}, items: [{key: token, path: token}]}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "cairn.tlsSecret" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with .Values.users.secretName }}
        - name: users
          secret: {secretName: {{ . | quote }}, items: [{key: users.acl, path: users.acl}]}
        {{- end }}
{{- end }}
