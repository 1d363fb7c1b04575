# Runs three nodes with fixed names, ports and volumes; ../../compose.yaml has nodes that scale.
#   docker compose -f contrib/container/compose.yaml up
# Clients: 127.0.0.1:11211, :11212 and :11213.  The dashboard: http://127.0.0.1:8080/
x-node: &node
  extends: {file: node.yaml, service: node}
  environment: &environment
    MAGPIE_JOIN: one,two,three
    MAGPIE_MEMORY_LIMIT: 256m
services:
  one:
    <<: *node
    hostname: one
    environment: {<<: *environment, MAGPIE_NODE_ID: one}
    ports: ["127.0.0.1:11211:11211", "127.0.0.1:8080:8080"]
    volumes: ["one:/data"]
  two:
    <<: *node
    hostname: two
    environment: {<<: *environment, MAGPIE_NODE_ID: two}
    ports: ["127.0.0.1:11212:11211"]
    volumes: ["two:/data"]
  three:
    <<: *node
    hostname: three
    environment: {<<: *environment, MAGPIE_NODE_ID: three}
    ports: ["127.0.0.1:11213:11211"]
    volumes: ["three:/data"]
volumes: {one: , two: , three: }
