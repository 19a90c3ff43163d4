{{- $name := include "cairn.name" . -}}
{{- $domain := include "cairn.podDomain" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int -}}
# This Job runs before anything changes. It stops a configuration that the image refuses, and the loss of a member's pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  template:
    metadata:
      labels:
        {{- include "cairn.labels" . | nindent 8 }}
        app.kubernetes.io/component: check
    spec:
      {{- include "cairn.jobSettings" . | nindent 6 }}
      {{- /* An account that the chart makes does not exist yet. */}}
      {{- if and (.Values.serviceAccount).name (not (.Values.serviceAccount).create) }}
      serviceAccountName: {{ .Values.serviceAccount.name | quote }}
      {{- end }}
      containers:
        - name: check
          {{- include "cairn.containerSettings" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              # The Job has none of the nodes' secrets, so it judges all but those.
              printf '%s\n' "$CONFIG" | cairnd config show /dev/stdin --insecure=true >/dev/null

              set -- --token-file /run/cairn/auth/token
              {{- if .Values.tls.enabled }}
              # cert-manager fills the Secret only in the upgrade that turns TLS on.
              if [ -s /run/cairn/tls/ca.crt ]; then set -- "$@" --cacert /run/cairn/tls/ca.crt; fi
              {{- end }}
              members=$(
                for address in {{ range until (min 3 $replicas | int) }}{{ $name }}-{{ . }}.{{ $domain }}:8379 {{ end }}; do
                  timeout 10 cairnd node list --json --address "$address" "$@" 2>/dev/null || true
                done | grep -oE '"{{ $name }}-[0-9]+\.' | tr -d '".' | sort -u
              )
              for pod in $members; do
                if [ "${pod##*-}" -lt {{ $replicas }} ]; then continue; fi
                echo "replicas is {{ $replicas }}, but $pod is a member of the cluster: run 'cairnd node decommission' for it first" >&2
                exit 1
              done
              # A cluster that does not answer may need this upgrade. So only a loss of pods is refused then.
              if [ -z "$members" ] && { [ "$RUNNING" -gt {{ $replicas }} ] || getent hosts {{ $name }}-{{ $replicas }}.{{ $domain }} >/dev/null; }; then
                echo "replicas goes down to {{ $replicas }}, and no node reports the members: repair the cluster first" >&2
                exit 1
              fi
          env:
            - name: CONFIG
              value: {{ include "cairn.config" . | quote }}
            # The number of pods before this change. It is 0 where Helm cannot look, and then the DNS tells.
            - name: RUNNING
              value: {{ $running | quote }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: auth, mountPath: /run/cairn/auth, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /run/cairn/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: auth
          secret: {secretName: {{ .Values.existingSecret | quote }}, optional: true, items: [{key: token, path: token}]}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "cairn.tlsSecret" . | quote }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
