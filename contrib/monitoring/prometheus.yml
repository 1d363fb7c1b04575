# Sample scrape configuration.  Targets are the nodes' `http` addresses, by default on loopback only.
# With `http_token`, add
#     authorization: {credentials: TOKEN}
# With TLS and authentication, add
#     scheme: https
#     tls_config: {ca_file: ca.pem, server_name: magpie}
#     basic_auth: {username: admin, password_file: password}
global:
  scrape_interval: 15s
rule_files: [magpie.rules.yml]
scrape_configs:
  - job_name: magpie
    static_configs:
      - targets: ["127.0.0.1:8080"]
      # Gateways need this label, so that they do not count as nodes.
      - targets: []
        labels: {cache_role: gateway}
