# Made from the Helm chart by tools/manifests.
---
# Nodes on one machine, for trials and tests. Clients: localhost:2379, 22379, 32379 and so on.
name: miruvor
x-node: &node
  image: miruvor:${MIRUVOR_VERSION:-0.5.0-dev}
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  environment: &settings
    MIRUVOR_CLIENT: :2379
    MIRUVOR_PEER: :2380
    MIRUVOR_INITIAL_CLUSTER: n1=n1:2380,n2=n2:2380,n3=n3:2380
    MIRUVOR_INITIAL_CLUSTER_TOKEN: compose
    MIRUVOR_JOIN: n1:2380,n2:2380,n3:2380
  healthcheck:
    test: [CMD, miruvor, status]
    interval: 10s
    timeout: 15s
    start_period: 30s
services:
  n1:
    <<: *node
    environment:
      <<: *settings
      MIRUVOR_NAME: n1
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/miruvor"]
  n2:
    <<: *node
    environment:
      <<: *settings
      MIRUVOR_NAME: n2
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["n2:/var/lib/miruvor"]
  n3:
    <<: *node
    environment:
      <<: *settings
      MIRUVOR_NAME: n3
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["n3:/var/lib/miruvor"]
volumes:
  n1:
  n2:
  n3:
