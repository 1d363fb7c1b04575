# TLS, logins and the cluster's keys for the three nodes of compose.yaml.  The containers' user
# must be able to read the folder (doc/setup.md):
#   magpiectl init cache one two three && sudo chown -R 65532 cache/node
#   CACHE_USER=admin MAGPIE_FILES=$PWD/cache/node docker compose \
#       -f contrib/container/compose.yaml -f contrib/container/secure.yaml up
x-secure: &secure
  # Each node has its own copy of the keys, which it writes again when they are exchanged.
  entrypoint:
    - sh
    - -c
    - test -s /data/.cluster.keys ||
      install -m 600 /etc/magpie/cluster.keys /data/.cluster.keys && exec magpied
  environment:
    MAGPIE_CLUSTER_KEYS: /data/.cluster.keys
    MAGPIECTL_OPTIONS: >-
      --tls --ca /etc/magpie/ca.pem --user ${CACHE_USER:-app} --password-file /etc/magpie/password
  volumes: ["${MAGPIE_FILES:?the folder node of magpiectl init}:/etc/magpie:ro"]
services:
  one: *secure
  two: *secure
  three: *secure
