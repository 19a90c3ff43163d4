# Three nodes on one machine. In this folder:
#   ./make-secrets             once: writes cairn.env with a password, a peer secret and an admin token
#   docker compose up -d
#   redis-cli -p 6379 -a "$(sed -n s/^CAIRN_REQUIREPASS=//p cairn.env)" set hello world
# `docker compose down` and `up` keep the data; `down --volumes` removes it.
name: cairn

x-node: &node
  image: cairn
  pull_policy: never   # it is built here, by node1
  env_file: cairn.env
  restart: unless-stopped
  stop_grace_period: 10s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 65536
    # -5, counted as 20 less the value: the thread cairn-link answers the other nodes before anything else runs. Rootless
    # Docker may not allow it, and starts nothing then: take the line away there.
    nice: 25
  healthcheck:
    test: ["CMD", "cairnd", "health", "--config", "/etc/cairn/cairn.yaml"]
    interval: 5s
    timeout: 3s
    start_period: 30s
    retries: 3

services:
  node1:
    <<: *node
    # Built once: builds of several services under one tag disturb each other.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    # It creates a cluster only if the other two have none. So after the loss of its volume it joins them again.
    command: ["--bootstrap", "--initial-nodes", "3", "--join", "172.30.67.12:7379,172.30.67.13:7379"]
    environment:
      CAIRN_CLIENT__ADVERTISE: 127.0.0.1:6379
      CAIRN_CLIENT__CLUSTER_LISTEN: 0.0.0.0:9379
      CAIRN_CLIENT__CLUSTER_ADVERTISE: 127.0.0.1:9379
      CAIRN_PEER__ADVERTISE: 172.30.67.11:7379
      CAIRN_ADMIN__ADVERTISE: 127.0.0.1:8379
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8379:8379", "127.0.0.1:9379:9379"]
    volumes: ["node1:/data"]
    networks:
      cairn:
        ipv4_address: 172.30.67.11
  node2:
    <<: *node
    command: ["--join", "172.30.67.11:7379,172.30.67.13:7379"]
    environment:
      CAIRN_CLIENT__ADVERTISE: 127.0.0.1:6380
      CAIRN_CLIENT__CLUSTER_LISTEN: 0.0.0.0:9379
      CAIRN_CLIENT__CLUSTER_ADVERTISE: 127.0.0.1:9380
      CAIRN_PEER__ADVERTISE: 172.30.67.12:7379
      CAIRN_ADMIN__ADVERTISE: 127.0.0.1:8380
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8380:8379", "127.0.0.1:9380:9379"]
    volumes: ["node2:/data"]
    networks:
      cairn:
        ipv4_address: 172.30.67.12
  node3:
    <<: *node
    command: ["--join", "172.30.67.11:7379,172.30.67.12:7379"]
    environment:
      CAIRN_CLIENT__ADVERTISE: 127.0.0.1:6381
      CAIRN_CLIENT__CLUSTER_LISTEN: 0.0.0.0:9379
      CAIRN_CLIENT__CLUSTER_ADVERTISE: 127.0.0.1:9381
      CAIRN_PEER__ADVERTISE: 172.30.67.13:7379
      CAIRN_ADMIN__ADVERTISE: 127.0.0.1:8381
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8381:8379", "127.0.0.1:9381:9379"]
    volumes: ["node3:/data"]
    networks:
      cairn:
        ipv4_address: 172.30.67.13

volumes:
  node1:
  node2:
  node3:

# Fixed addresses: the name of a container that is down resolves slowly or not at all, just when it matters.
networks:
  cairn:
    ipam:
      config:
        - subnet: 172.30.67.0/24
