# Three nodes on one machine; docs/operating/docker.md is the manual. In this folder:
#   docker compose up -d --wait
#   docker compose exec node1 cairnd urls         prints how to connect, and how to log in to the console
#   docker compose exec node1 cairnd status
#   docker compose --profile example up -d        adds an application that keeps writing while you stop nodes
#   docker compose --profile monitoring up -d     adds Prometheus on port 9090 and Grafana on port 3000
#   docker compose up --exit-code-from secrets secrets && docker compose up -d --wait
#                                                 checks your settings in cairn.env, and applies them only if they are valid
# `docker compose down` and `up` keep the data; `down --volumes` removes it, and the backups too.
name: cairn

x-cairn: &cairn
  # The tag is the version, so that `up` builds a new image after `git pull`, and this file never meets an older cairnd.
  image: cairn:0.34.0
  pull_policy: never   # it is built here, by the service `secrets`
  env_file: [{path: cairn.env, required: false}]   # your own settings and secrets
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-config: &config {type: volume, source: secrets, target: /etc/cairn, read_only: true, volume: {nocopy: true}}

# Other containers use the internal ports 6379 and 9379, and are sent to 172.30.68.x. The published ports lead
# to 16379 (from cairn-make-config) and 19379, whose clients are sent to 127.0.0.1.
x-ports: &ports
  CAIRN_CLIENT__INTERNAL_LISTEN: 0.0.0.0:6379
  CAIRN_CLIENT__INTERNAL_CLUSTER_LISTEN: 0.0.0.0:9379
  CAIRN_CLIENT__CLUSTER_LISTEN: 0.0.0.0:19379

x-node: &node
  <<: *cairn
  depends_on:
    secrets: {condition: service_completed_successfully}
  # A decommissioned node ends with 0, and stays down. After any other end, also for a reboot of the host, it is restarted.
  entrypoint: ["cairnd", "start", "--config", "/etc/cairn/cairn.yaml", "--exit-zero-only-if-removed"]
  restart: on-failure
  stop_grace_period: 10s
  # No container starts if it asks for more than its host allows. Where yours allows it, this line lets a node take many
  # clients, and answer the other nodes before anything else runs:
  # ulimits: {nofile: 65536, nice: 25}
  healthcheck:
    test: ["CMD", "cairnd", "health", "--config", "/etc/cairn/cairn.yaml"]
    interval: 5s
    timeout: 3s
    start_period: 30s
    retries: 3

services:
  # Generates the secrets and the nodes' configuration, and checks cairn.env. No node starts if that fails.
  secrets:
    <<: *cairn
    # Built once: builds of several services under one tag disturb each other.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      args: {PACKAGE: "${PACKAGE:-}", TUNED: "${TUNED:-}"}
    entrypoint: ["cairn-make-config", "/etc/cairn/cairn.yaml", "/secrets", "/authority", "/backups", "/client", "/metrics"]
    healthcheck: {disable: true}
    network_mode: none
    tmpfs: [/data]
    volumes: ["secrets:/secrets", "authority:/authority", "backups:/backups", "client:/client", "metrics:/metrics"]
  node1:
    <<: *node
    hostname: node1
    # It creates a cluster only if the other two have none. So after the loss of its volume it joins them again.
    command: ["--bootstrap", "--initial-nodes", "3", "--join", "172.30.67.12:7379,172.30.67.13:7379"]
    environment:
      <<: *ports
      CAIRN_CLIENT__INTERNAL_ADVERTISE: 172.30.68.11:6379
      CAIRN_CLIENT__ADVERTISE: 127.0.0.1:6379
      CAIRN_CLIENT__TLS_ADVERTISE: 127.0.0.1:6379
      CAIRN_CLIENT__CLUSTER_ADVERTISE: 127.0.0.1:9379
      CAIRN_PEER__ADVERTISE: 172.30.67.11:7379
      CAIRN_ADMIN__ADVERTISE: 127.0.0.1:8379
    ports: ["127.0.0.1:6379:16379", "127.0.0.1:8379:8379", "127.0.0.1:9379:19379"]
    volumes: ["node1:/data", *config, "backups:/backups"]
    networks:
      default:
        ipv4_address: 172.30.68.11
        mac_address: "02:42:ac:1e:44:0b"
      cairn:
        ipv4_address: 172.30.67.11
  node2:
    <<: *node
    hostname: node2
    command: ["--join", "172.30.67.11:7379,172.30.67.13:7379"]
    environment:
      <<: *ports
      CAIRN_CLIENT__INTERNAL_ADVERTISE: 172.30.68.12:6379
      CAIRN_CLIENT__ADVERTISE: 127.0.0.1:6380
      CAIRN_CLIENT__TLS_ADVERTISE: 127.0.0.1:6380
      CAIRN_CLIENT__CLUSTER_ADVERTISE: 127.0.0.1:9380
      CAIRN_PEER__ADVERTISE: 172.30.67.12:7379
      CAIRN_ADMIN__ADVERTISE: 127.0.0.1:8380
    ports: ["127.0.0.1:6380:16379", "127.0.0.1:8380:8379", "127.0.0.1:9380:19379"]
    volumes: ["node2:/data", *config, "backups:/backups"]
    networks:
      default:
        ipv4_address: 172.30.68.12
        mac_address: "02:42:ac:1e:44:0c"
      cairn:
        ipv4_address: 172.30.67.12
  node3:
    <<: *node
    hostname: node3
    command: ["--join", "172.30.67.11:7379,172.30.67.12:7379"]
    environment:
      <<: *ports
      CAIRN_CLIENT__INTERNAL_ADVERTISE: 172.30.68.13:6379
      CAIRN_CLIENT__ADVERTISE: 127.0.0.1:6381
      CAIRN_CLIENT__TLS_ADVERTISE: 127.0.0.1:6381
      CAIRN_CLIENT__CLUSTER_ADVERTISE: 127.0.0.1:9381
      CAIRN_PEER__ADVERTISE: 172.30.67.13:7379
      CAIRN_ADMIN__ADVERTISE: 127.0.0.1:8381
    ports: ["127.0.0.1:6381:16379", "127.0.0.1:8381:8379", "127.0.0.1:9381:19379"]
    volumes: ["node3:/data", *config, "backups:/backups"]
    networks:
      default:
        ipv4_address: 172.30.68.13
        mac_address: "02:42:ac:1e:44:0d"
      cairn:
        ipv4_address: 172.30.67.13
  example:
    profiles: [example]
    build: ./example
    command: ["--client", "cluster", "172.30.68.11:6379", "172.30.68.12:6379", "172.30.68.13:6379"]   # or --client sentinel
    depends_on:
      secrets: {condition: service_completed_successfully}
    read_only: true
    cap_drop: [ALL]
    volumes: ["client:/run/cairn:ro"]
  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v2.53.4
    depends_on:
      secrets: {condition: service_completed_successfully}
    restart: unless-stopped
    command: ["--config.file=/etc/prometheus/prometheus.yaml", "--storage.tsdb.path=/prometheus"]
    cap_drop: [ALL]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./compose/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./prometheus-alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - metrics:/run/cairn:ro
      - prometheus:/prometheus
    networks:
      cairn:
        ipv4_address: 172.30.67.21
  grafana:
    profiles: [monitoring]
    image: grafana/grafana:11.6.0
    restart: unless-stopped
    cap_drop: [ALL]
    environment:   # everybody on this machine may look, and nobody can log in
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_AUTH_BASIC_ENABLED: "false"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/cairn/dashboards/cairn.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./compose/grafana-source.yaml:/etc/grafana/provisioning/datasources/cairn.yaml:ro
      - ./compose/grafana-dashboards.yaml:/etc/grafana/provisioning/dashboards/cairn.yaml:ro
      - ./grafana-dashboard.json:/etc/cairn/dashboards/cairn.json:ro
    networks:
      cairn:
        ipv4_address: 172.30.67.22

volumes:
  secrets:
  authority:
  client:   # what an application needs: the file password, and with TLS ca.crt
  metrics:   # what Prometheus needs: a token that opens only /metrics
  backups:
  prometheus:
  node1:
  node2:
  node3:

# Fixed addresses: the name of a container that is down resolves slowly or not at all, just when it matters. With a
# new MAC address, a restarted node would be out of reach for clients until their ARP entries expire.
networks:
  # Every service that names no network joins this one. It has a name of its own, because a cairn_default may exist with
  # another subnet.
  default:
    name: ${COMPOSE_PROJECT_NAME}_clients
    ipam:
      config:
        - {subnet: 172.30.68.0/24, ip_range: 172.30.68.128/25}
  cairn:
    ipam:
      config:
        - subnet: 172.30.67.0/24
