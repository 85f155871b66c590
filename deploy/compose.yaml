# Three nodes and PostgreSQL on one machine, to try a cluster:
#
#     cp compose.env.example .env        # then fill it in
#     docker compose up --build --detach
#     STEAD_ADMIN_TOKEN=.. stead deploy cart.wasm
#
# Each node takes every call. The services listen on 7832, 7842 and 7852, the admin APIs on 7833, 7843 and
# 7853.
name: stead

x-node: &node
  image: stead:0.4.0
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # A node hands its shards over before it stops.
  stop_grace_period: 90s
  depends_on:
    postgres:
      condition: service_healthy
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 65536
  healthcheck:
    test: [CMD, /usr/local/bin/stead, services]
    interval: 5s
    timeout: 5s
    start_period: 60s

x-settings: &settings
  STEAD_STORE: postgres://stead:${POSTGRES_PASSWORD:?set it in .env}@postgres/stead
  STEAD_CLUSTER_KEY: ${STEAD_CLUSTER_KEY:?set it in .env}
  STEAD_ADMIN_TOKEN: ${STEAD_ADMIN_TOKEN:?set it in .env}
  STEAD_ADMIN: 0.0.0.0:7833
  # This name resolves to all nodes.
  STEAD_JOIN: nodes:7834
  STEAD_HOT_MEMORY: 1GiB
  STEAD_HOT_ENTITIES: "20000"

services:
  postgres:
    image: postgres:17.6-bookworm
    restart: unless-stopped
    environment:
      POSTGRES_USER: stead
      POSTGRES_DB: stead
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it in .env}
    volumes:
      - postgres:/var/lib/postgresql/data
    networks:
      stead:
        ipv4_address: 172.30.78.10
    # PostgreSQL writes a checkpoint before it stops.
    stop_grace_period: 60s
    shm_size: 256m
    healthcheck:
      test: [CMD-SHELL, "pg_isready --username stead --dbname stead"]
      interval: 2s
      timeout: 5s
      retries: 30

  node1:
    <<: *node
    environment:
      <<: *settings
      STEAD_PEER: 172.30.78.11:7834
      STEAD_ZONE: one
    ports:
      - "127.0.0.1:7832:7832"
      - "127.0.0.1:7833:7833"
    volumes:
      - node1:/var/lib/stead
    networks:
      stead:
        ipv4_address: 172.30.78.11
        aliases: [nodes]

  node2:
    <<: *node
    environment:
      <<: *settings
      STEAD_PEER: 172.30.78.12:7834
      STEAD_ZONE: two
    ports:
      - "127.0.0.1:7842:7832"
      - "127.0.0.1:7843:7833"
    volumes:
      - node2:/var/lib/stead
    networks:
      stead:
        ipv4_address: 172.30.78.12
        aliases: [nodes]

  node3:
    <<: *node
    environment:
      <<: *settings
      STEAD_PEER: 172.30.78.13:7834
      STEAD_ZONE: three
    ports:
      - "127.0.0.1:7852:7832"
      - "127.0.0.1:7853:7833"
    volumes:
      - node3:/var/lib/stead
    networks:
      stead:
        ipv4_address: 172.30.78.13
        aliases: [nodes]

# Nodes exchange their addresses, which therefore must not change when a container restarts.
networks:
  stead:
    ipam:
      config:
        - subnet: 172.30.78.0/24

volumes:
  postgres:
  node1:
  node2:
  node3:
