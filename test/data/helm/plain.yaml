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
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
    app.kubernetes.io/managed-by: Helm
data:
  cairn.yaml: |
    data_dir: /data/node
    admin.listen: 0.0.0.0:8379
    admin.hosts: ["cairn","cairn.db","cairn.db.svc","cairn.db.svc.cluster.local"]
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
    app.kubernetes.io/version: "0.1.0"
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
# This Service gives each pod its DNS name. No pod gets ready before the others reach it, so the names must not wait for that.
apiVersion: v1
kind: Service
metadata:
  name: cairn-nodes
  namespace: "db"
  labels:
    app.kubernetes.io/name: cairn
    app.kubernetes.io/instance: "cairn"
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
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
        checksum/config: "44369b114ec81d6d58627154f922aacd860f21f54e50b45ee64adcdf3512e4d9"
    spec:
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
          image: "cairn:0.1.0"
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
