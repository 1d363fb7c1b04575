# Runs three nodes as one cache, and a gateway that publishes the ports:
#   docker compose up                    memcached 127.0.0.1:11211, Redis 127.0.0.1:6379,
#                                        dashboard http://127.0.0.1:8080/
#   docker compose up --scale node=5     five nodes
#   docker compose down --volumes        removes them and their data
name: magpie

x-settings: &settings
  MAGPIE_JOIN: node
  # Nodes of another project ("docker compose -p NAME") are refused.
  MAGPIE_INSTALLATION: ${COMPOSE_PROJECT_NAME}
  MAGPIE_RESP_PORT: 6379

services:
  node:
    extends: {file: contrib/container/node.yaml, service: node}
    deploy: {replicas: 3}
    # The id belongs to the data.  A replaced container has the same volume, but a new host name.
    entrypoint:
      - sh
      - -c
      - test -s /data/.node-id || hostname > /data/.node-id &&
        MAGPIE_NODE_ID=$$(cat /data/.node-id) exec magpied "$$@"
      - magpied
    environment:
      <<: *settings
      MAGPIE_MEMORY_LIMIT: 256m

  # The one address for clients.  It is no member of the cluster, and follows a failover by itself.
  # Other services connect to gateway:11211.
  gateway:
    image: magpie:0.6.0
    pull_policy: never
    depends_on: [node]
    restart: unless-stopped
    environment:
      <<: *settings
      MAGPIE_NODE_ID: gateway
      MAGPIE_WEIGHT: 0
      # For copies of values that are read often.
      MAGPIE_MEMORY_LIMIT: 64m
    ports:
      - 127.0.0.1:11211:11211
      - 127.0.0.1:6379:6379
      - 127.0.0.1:8080:8080
