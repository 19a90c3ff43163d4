---
# Source: cairn/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cairn
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn
      app.kubernetes.io/instance: "cairn"
      app.kubernetes.io/component: node

---
# Source: cairn/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: cairn
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
data:
  cairn.yaml: |
    data_dir: /data/node
    admin.listen: 0.0.0.0:8379
    admin.hosts: ["cairn","cairn.db","cairn.db.svc","cairn.db.svc.cluster.local","cairn-admin","cairn-admin.db","cairn-admin.db.svc","cairn-admin.db.svc.cluster.local"]
    peer.listen: 0.0.0.0:7379
    client.cluster_listen: 0.0.0.0:9379
    client.listen: 0.0.0.0:6379
    cluster.ranges: 16

---
# Source: cairn/templates/services.yaml
# Clients connect here, and reach any pod that is ready.
apiVersion: v1
kind: Service
metadata:
  name: cairn
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/component: node
  ports:
    - {name: client, port: 6379, targetPort: client}
    - {name: admin, port: 8379, targetPort: admin}
---
# Source: cairn/templates/services.yaml
# The admin API and the console. Many answers are about the node that is asked, so a client stays with one pod.
apiVersion: v1
kind: Service
metadata:
  name: cairn-admin
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
spec:
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/component: node
  ports:
    - {name: admin, port: 8379, targetPort: admin}
---
# Source: cairn/templates/services.yaml
# This Service gives each pod its DNS name. No pod gets ready before the others reach it, so the names must not wait for that.
apiVersion: v1
kind: Service
metadata:
  name: cairn-nodes
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/component: node
  ports:
    - {name: client, port: 6379, targetPort: client}
    - {name: peer, port: 7379, targetPort: peer}
    - {name: admin, port: 8379, targetPort: admin}
    - {name: cluster, port: 9379, targetPort: cluster}

---
# Source: cairn/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cairn
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 3
  serviceName: cairn-nodes
  # The first pod is not ready without a majority, so a start in order would never reach the second one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      app.kubernetes.io/name: cairn
      app.kubernetes.io/instance: "cairn"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cairn
        app.kubernetes.io/instance: "cairn"
        app.kubernetes.io/component: node
      annotations:
        checksum/config: "2d32812cd9fcc4cfb820b0a1f69ce6af3c82f67c47ceb4699a23bab0f94ae5ad"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 637
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 637
        runAsNonRoot: true
        runAsUser: 637
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: cairn
                  app.kubernetes.io/instance: "cairn"
                  app.kubernetes.io/component: node
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: cairn
              app.kubernetes.io/instance: "cairn"
              app.kubernetes.io/component: node
      containers:
        - name: cairn
          image: "cairn:0.34.0"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command:
            - sh
            - -ec
            - |
              export CAIRN_CLUSTER__ZONE="${POD_ZONE:-$HOST_NAME}"
              # Only the pods that --join names may found the cluster. Nobody asks a later pod, so it could found a second one.
              if [ "${POD_NAME##*-}" -lt 3 ]; then set -- --bootstrap --initial-nodes 3; fi
              exec cairnd start --config /etc/cairn/cairn.yaml "$@" --join cairn-0.cairn-nodes.db.svc.cluster.local:7379,cairn-1.cairn-nodes.db.svc.cluster.local:7379,cairn-2.cairn-nodes.db.svc.cluster.local:7379
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: HOST_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: CAIRN_CLUSTER__MACHINE
              value: $(HOST_NAME)
            - name: CAIRN_CLIENT__ADVERTISE
              value: $(POD_NAME).cairn-nodes.db.svc.cluster.local:6379
            - name: CAIRN_PEER__ADVERTISE
              value: $(POD_NAME).cairn-nodes.db.svc.cluster.local:7379
            - name: CAIRN_ADMIN__ADVERTISE
              value: $(POD_NAME).cairn-nodes.db.svc.cluster.local:8379
            - name: CAIRN_CLIENT__CLUSTER_ADVERTISE
              value: $(POD_NAME).cairn-nodes.db.svc.cluster.local:9379
            - name: CAIRN_REQUIREPASS_FILE
              value: /run/cairn/auth/password
            - name: CAIRN_PEER__SECRET_FILE
              value: /run/cairn/auth/peer-secret
            - name: CAIRN_ADMIN__TOKEN_FILE
              value: /run/cairn/auth/token
          ports:
            - {name: client, containerPort: 6379}
            - {name: peer, containerPort: 7379}
            - {name: admin, containerPort: 8379}
            - {name: cluster, containerPort: 9379}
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
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          # No mount has a subPath, because the kubelet would not renew its files.
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/cairn, readOnly: true}
            - {name: auth, mountPath: /run/cairn/auth, readOnly: true}
      volumes:
        - name: config
          configMap: {name: cairn}
        - name: auth
          secret: {secretName: "cairn-auth", defaultMode: 288}  # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "10Gi"
---
# Source: cairn/templates/check-job.yaml
# This Job runs before anything changes. It stops a configuration that the image refuses, and the loss of a member's pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: cairn-check
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.34.0"
    app.kubernetes.io/managed-by: Helm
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
        app.kubernetes.io/name: cairn
        app.kubernetes.io/instance: "cairn"
        app.kubernetes.io/version: "0.34.0"
        app.kubernetes.io/managed-by: Helm
        app.kubernetes.io/component: check
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 637
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 637
        runAsNonRoot: true
        runAsUser: 637
        seccompProfile:
          type: RuntimeDefault
      restartPolicy: Never
      containers:
        - name: check
          image: "cairn:0.34.0"
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command:
            - sh
            - -ec
            - |
              # The Job has none of the nodes' secrets, so it judges all but those.
              printf '%s\n' "$CONFIG" | cairnd config show /dev/stdin --insecure=true >/dev/null

              set -- --token-file /run/cairn/auth/token
              members=$(
                for address in cairn-0.cairn-nodes.db.svc.cluster.local:8379 cairn-1.cairn-nodes.db.svc.cluster.local:8379 cairn-2.cairn-nodes.db.svc.cluster.local:8379 ; do
                  timeout 10 cairnd node list --json --address "$address" "$@" 2>/dev/null || true
                done | grep -oE '"cairn-[0-9]+\.' | tr -d '".' | sort -u
              )
              for pod in $members; do
                if [ "${pod##*-}" -lt 3 ]; then continue; fi
                echo "replicas is 3, but $pod is a member of the cluster: run 'cairnd node decommission' for it first" >&2
                exit 1
              done
              # A cluster that does not answer may need this upgrade. So only a loss of pods is refused then.
              if [ -z "$members" ] && { [ "$RUNNING" -gt 3 ] || getent hosts cairn-3.cairn-nodes.db.svc.cluster.local >/dev/null; }; then
                echo "replicas goes down to 3, and no node reports the members: repair the cluster first" >&2
                exit 1
              fi
          env:
            - name: CONFIG
              value: "data_dir: /data/node\nadmin.listen: 0.0.0.0:8379\nadmin.hosts: [\"cairn\",\"cairn.db\",\"cairn.db.svc\",\"cairn.db.svc.cluster.local\",\"cairn-admin\",\"cairn-admin.db\",\"cairn-admin.db.svc\",\"cairn-admin.db.svc.cluster.local\"]\npeer.listen: 0.0.0.0:7379\nclient.cluster_listen: 0.0.0.0:9379\nclient.listen: 0.0.0.0:6379\ncluster.ranges: 16"
            # The number of pods before this change. It is 0 where Helm cannot look, and then the DNS tells.
            - name: RUNNING
              value: "0"
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: auth, mountPath: /run/cairn/auth, readOnly: true}
      volumes:
        - name: auth
          secret: {secretName: "cairn-auth", optional: true, items: [{key: token, path: token}]}

