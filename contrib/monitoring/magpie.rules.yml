# What an operator of a Magpie cluster is woken for, and what can wait until the morning.
# Each alert says what to look at; doc/operations.md has the rest.
groups:
  - name: magpie
    rules:
      - record: magpie:hit_ratio:rate5m
        expr: >
          sum without (result) (rate(magpie_lookups_total{command="get",result="hit"}[5m]))
          / sum without (result) (rate(magpie_lookups_total{command="get",result=~"hit|miss"}[5m]))
      - record: magpie:command_duration_seconds:p99_5m
        expr: >
          histogram_quantile(0.99,
          sum by (job, instance, command, le) (rate(magpie_command_duration_seconds_bucket[5m])))

      - alert: MagpieNodeDown
        expr: up{job=~"magpie.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Its keys are served from their copies. Start it again; if it will not be back, magpiectl forget it."
      - alert: MagpieMemberDead
        expr: magpie_cluster_dead > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value }} members for dead"
          description: "The cache lacks their memory. magpiectl status names them; start them, or magpiectl forget them."
      - alert: MagpieViewsDiffer
        expr: max by (job) (magpie_cluster_members) != min by (job) (magpie_cluster_members)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Nodes of {{ $labels.job }} do not agree on who is there"
          description: "The network is cut, or a firewall drops UDP between some of them (the cluster port)."
      - alert: MagpieDiskFailed
        expr: magpie_disk_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} does not take what is written"
          description: "The node serves on (on_disk_error), but would begin empty after a restart. The log has the reason."
      - alert: MagpieDiskBehind
        expr: magpie_disk_behind == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A restart of {{ $labels.instance }} would begin empty"
          description: "Its files lack what was changed while the disk failed, until the next snapshot is whole."
      - alert: MagpieDiskAside
        expr: magpie_disk_aside_bytes > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of files set aside"
          description: "magpiectl aside lists them, magpiectl restore brings them back, rm -r removes them."
      - alert: MagpieCertificateEnds
        # Short ones, as of an ACME authority, are renewed late: less than a sixth of their life is left.
        expr: >
          0 < magpie_certificate_end_seconds < time() + 14 * 86400
          and magpie_certificate_end_seconds - time()
          < (magpie_certificate_end_seconds - magpie_certificate_begin_seconds) / 6
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.setting }} of {{ $labels.instance }} is over soon, or already"
          description: "Put a new certificate in its place, then systemctl reload magpied."
      - alert: MagpieForwardingFails
        expr: >
          sum without (answer) (rate(magpie_forward_failures_total[5m]))
          > 0.01 * rate(magpie_forwarded_total[5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of what {{ $labels.instance }} forwards is not answered"
          description: "magpiectl stats peers says which link; the node behind it is slow or not reachable."
      - alert: MagpieRefusesWrites
        expr: rate(magpie_refused_total{reason="no_memory"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses values for lack of memory"
          description: "Evictions are off (evict=no, -M), or memory_limit is too small for the values."
      - alert: MagpieRefusesConnections
        expr: rate(magpie_connections_rejected_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections over max_connections"
          description: "Raise -c, or find the client that does not close its own."
      - alert: MagpieSlow
        expr: magpie:command_duration_seconds:p99_5m{command="get"} > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1 % of the gets at {{ $labels.instance }} take longer than 10 ms"
          description: "CPU of the machine, a hot key (magpiectl stats hotkeys), or a slow peer (command=\"forwarded\")."
