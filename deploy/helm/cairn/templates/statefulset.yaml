{{- $name := include "cairn.name" . -}}
{{- $domain := include "cairn.podDomain" . -}}
{{- $secrets := include "cairn.nodeSecrets" . | fromJson -}}
{{- $founders := min 3 .Values.replicas | int -}}
{{- $join := list -}}
{{- range until $founders }}{{ $join = append $join (printf "%s-%d.%s:7379" $name . $domain) }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # The first pod is not ready without a majority, so a start in order would never reach the second one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "cairn.nodeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "cairn.nodeLabels" . | nindent 8 }}
        {{- with merge (dict) (.Values.podLabels | default dict) (.Values.commonLabels | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "cairn.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "cairn.podSettings" . | nindent 6 }}
      {{- with include "cairn.serviceAccount" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 25 }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
        podAntiAffinity:
          {{- if .Values.onePodPerHost }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "cairn.nodeLabels" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "cairn.nodeLabels" . | nindent 20 }}
          {{- end }}
        {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.unevenZones }}
          labelSelector:
            matchLabels: {{- include "cairn.nodeLabels" . | nindent 14 }}
      containers:
        - name: cairn
          {{- include "cairn.containerSettings" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              export CAIRN_CLUSTER__ZONE="${POD_ZONE:-$HOST_NAME}"
              # Only the pods that --join names may found the cluster. Nobody asks a later pod, so it could found a second one.
              if [ "${POD_NAME##*-}" -lt {{ $founders }} ]; then set -- --bootstrap --initial-nodes {{ $founders }}; fi
              exec cairnd start --config /etc/cairn/cairn.yaml "$@" --join {{ join "," $join }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: HOST_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: CAIRN_CLUSTER__MACHINE
              value: $(HOST_NAME)
            - name: CAIRN_CLIENT__{{ if .Values.tls.enabled }}TLS_{{ end }}ADVERTISE
              value: $(POD_NAME).{{ $domain }}:6379
            - name: CAIRN_PEER__ADVERTISE
              value: $(POD_NAME).{{ $domain }}:7379
            - name: CAIRN_ADMIN__ADVERTISE
              value: $(POD_NAME).{{ $domain }}:8379
            - name: CAIRN_CLIENT__CLUSTER_ADVERTISE
              value: $(POD_NAME).{{ $domain }}:9379
            - name: CAIRN_REQUIREPASS_FILE
              value: /run/cairn/auth/password
            - name: CAIRN_PEER__SECRET_FILE
              value: /run/cairn/auth/peer-secret
            - name: CAIRN_ADMIN__TOKEN_FILE
              value: /run/cairn/auth/token
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: 6379}
            - {name: peer, containerPort: 7379}
            - {name: admin, containerPort: 8379}
            - {name: cluster, containerPort: 9379}
            {{- if (.Values.sentinel).enabled }}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
          # Both probes answer plain HTTP also under TLS. The liveness probe passes while the data loads, so no startup probe is needed.
          readinessProbe:
            httpGet: {path: "/readyz?caught_up", port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: "/livez?loop", port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          {{- with .Values.shutdownDelaySeconds }}
          lifecycle:
            preStop:
              exec: {command: [sleep, {{ . | quote }}]}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          # No mount has a subPath, because the kubelet would not renew its files.
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/cairn, readOnly: true}
            {{- range $folder, $_ := $secrets }}
            - {name: {{ $folder }}, mountPath: /run/cairn/{{ $folder }}, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- range $folder, $secret := $secrets }}
        - name: {{ $folder }}
          secret: {secretName: {{ $secret | quote }}, defaultMode: 288}  # 0440
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
