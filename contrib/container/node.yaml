# The node that both files named compose.yaml extend.
services:
  node:
    build: {context: ../.., dockerfile: contrib/container/Containerfile}
    image: magpie:0.6.0
    pull_policy: never
    restart: unless-stopped
    # Longer than twice drain_timeout.
    stop_grace_period: 135s
    environment:
      MAGPIE_DATA_DIR: /data
      MAGPIE_DRAIN_TIMEOUT: 60s
      MAGPIE_INSTALLATION: ${COMPOSE_PROJECT_NAME}
      # Also log members that come and go.
      MAGPIE_VERBOSITY: 1
