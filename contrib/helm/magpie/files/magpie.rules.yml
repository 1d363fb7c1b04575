# Prometheus recording rules and alerts for Magpie.
# See doc/troubleshooting.md for causes and remedies.
#
# Targets belong to one Magpie cluster if they agree in the labels cluster, namespace, job, service
# and app.  Any of these may be absent.
#
# Give gateways the target label cache_role="gateway".  They report the state of their cluster too,
# and would repeat each of its alerts.
groups:
  - name: magpie
    rules:
      - record: magpie:hit_ratio:rate5m
        expr: >
          sum without (result) (rate(magpie_lookups_total{command="get",result="hit"}[5m]))
          / sum without (result) (rate(magpie_lookups_total{command="get",result=~"hit|miss"}[5m]))
      - record: magpie:command_duration_seconds:p99_5m
        expr: histogram_quantile(0.99, rate(magpie_command_duration_seconds_bucket[5m]))

      - alert: MagpieFinding
        # Every finding of doc/findings.md that none of the alerts below covers.
        expr: >
          max by (cluster, namespace, job, service, app, name, level, subject, of)
          (magpie_finding{level=~"critical|warning",alert=""})
        for: 5m
        labels: {severity: "{{ $labels.level }}"}
        annotations:
          summary: "{{ $labels.of }} of {{ $labels.job }} has the finding {{ $labels.name }}{{ with $labels.subject }} ({{ . }}){{ end }}"
          description: "magpiectl status names its cause, and what to do."
      - alert: MagpieNodeDown
        # A target is a node if it had Magpie's metrics within a day, or has the label of the chart's
        # pods.  So is each target of a job named magpie..., unless that job has only other metrics.
        expr: >
          up{cache_role!="gateway"} == 0 and on (cluster, namespace, job, pod, instance)
          (last_over_time(magpie_build_info[1d]) or up{app_kubernetes_io_name="magpie"})
          or up{job=~"magpie.*",cache_role!="gateway"} == 0 unless on (cluster, namespace, job)
          (max_over_time(up{job=~"magpie.+"}[1d]) == 1
          unless on (cluster, namespace, job) last_over_time(magpie_build_info[1d]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "In a cluster, replicas serve its keys. Restart it, or run magpiectl forget if it will not return."
      - alert: MagpieGatewayDown
        expr: up{cache_role="gateway"} == 0 or magpie_cluster_members{cache_role="gateway"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The gateway {{ $labels.instance }} does not answer, or has found no cluster"
          description: "Its clients have no cache. Restart it, or check its join, its cluster keys and TCP to the cluster ports."
      - alert: MagpieMemberDead
        expr: magpie_cluster_dead{cache_role!="gateway"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $value }} dead members"
          description: "The cache has less memory. magpiectl status lists them. Restart them, start as many new nodes, or remove them with magpiectl forget."
      - alert: MagpieLinkFails
        expr: max without (fault) (magpie_cluster_link_fault{fault!="relayed"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The link from {{ $labels.instance }} to {{ $labels.peer }} fails"
          description: "Commands fail, or the peer lacks writes. Stop no node. Check TCP on the cluster port between the two, and their load."
      - alert: MagpieLinkRelayed
        expr: magpie_cluster_link_fault{fault="relayed"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.instance }} to {{ $labels.peer }} works only through a third node"
          description: "Commands work, but take longer. Between nodes, the cluster is not in sync. Check TCP on the cluster port between the two."
      - alert: MagpieRegionOutOfSync
        # A region is in sync only if all nodes are.
        expr: min by (cluster, namespace, job, service, app, region) (magpie_region_in_sync) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} is not in sync with region {{ $labels.region }}"
          description: "Both regions serve, but may miss the other's values, or return values that the other has replaced or deleted. magpiectl regions names the cause."
      - alert: MagpieNodeSlow
        # Each of its peers reports it. A node that relapses is healthy for some seconds at a time.
        expr: >
          max by (cluster, namespace, job, service, app, peer)
          (max_over_time(magpie_cluster_slow_node_seconds{cache_role!="gateway"}[1m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} of {{ $labels.job }} is slow, round trip {{ $value | humanizeDuration }}"
          description: "Check its CPU quota, swap, host and network, and look for a hot key. magpiectl status tells whether it is demoted; its keys then have one replica less."
      - alert: MagpieFewHitsSurvive
        # The ratio is absent while it is unknown.  With replicas=1, no hit is meant to survive.
        expr: >
          min by (cluster, namespace, job, service, app)
          (magpie_cluster_surviving_hits_ratio{cache_role!="gateway"}) < 0.85
          and max by (cluster, namespace, job, service, app) (magpie_cluster_replicas) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the hits of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }} would survive the loss of a node"
          description: "magpiectl status names the node. If the cluster is in sync, raise memory_limit or add a node. With flash, status also says whether memory or flash is short."
      - alert: MagpieViewsDiffer
        # A standalone node has no members.
        expr: >
          max by (cluster, namespace, job, service, app) (magpie_cluster_members{cache_role!="gateway"})
          != min by (cluster, namespace, job, service, app)
          (magpie_cluster_members{cache_role!="gateway"} > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Nodes of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }} disagree about membership"
          description: "Check for a network partition, or a firewall that drops UDP on the cluster port."
      - alert: MagpieNoMajority
        # Also covers a partition into equal halves, in which all nodes count the same members.
        expr: magpie_cluster_minority{cache_role!="gateway"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reaches no majority"
          description: "It refuses quorum keys and replaces no node. Start the missing nodes, or check the network between them."
      - alert: MagpieRefusesQuorumKeys
        expr: magpie_cluster_quorum{state="refused"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses keys at level quorum"
          description: "magpiectl ring gives the reason. Start the missing nodes, or check the network between them."
      - alert: MagpieClocksDiffer
        expr: abs(magpie_cluster_clock_skew_seconds) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The clocks of {{ $labels.instance }} and another node differ by {{ $value | humanizeDuration }}"
          description: "Copies of writes can be refused. Check NTP, and stop no node until then. magpiectl sync-status names the nodes."
      - alert: MagpieKeysDiffer
        expr: magpie_cluster_keys_behind > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster_keys of {{ $labels.instance }} differ from those of other nodes"
          description: "A node without the active key is cut off. Run magpiectl keys install."
      - alert: MagpieVersionsDiffer
        expr: >
          count by (cluster, namespace, job, service, app)
          (count by (cluster, namespace, job, service, app, version)
          (magpie_build_info{cache_role!="gateway"})) > 1
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "The nodes of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }} run {{ $value }} different versions"
          description: "Normal during an upgrade. Finish it node by node; magpiectl nodes shows the versions."
      - alert: MagpieDiskFailed
        expr: magpie_disk_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "Disk writes fail on {{ $labels.instance }}"
          description: "By default the node keeps serving (on_disk_error), but a restart would empty its cache. The log has the reason."
      - alert: MagpieDiskBehind
        expr: magpie_disk_behind == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A restart of {{ $labels.instance }} would empty its cache"
          description: "The write-ahead log is incomplete. Wait for the next snapshot before a restart."
      - alert: MagpieDiskAside
        expr: magpie_disk_aside_bytes > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of files set aside"
          description: "List them with magpiectl aside. Load them with magpiectl restore, or delete them."
      - alert: MagpieFlashDegraded
        # A bad device works for some seconds at a time.
        expr: max_over_time(magpie_flash_state[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The flash device of {{ $labels.instance }} is {{ if eq $value 1.0 }}slow{{ else }}failing{{ end }}"
          description: "Clients are served, with more misses. The log has the reason. Check the device for errors, free space and load; a restart does not help."
      - alert: MagpieCertificateEnds
        # Short-lived (ACME) certificates alert only in the last sixth of their validity.
        expr: >
          0 < magpie_certificate_end_seconds < time() + 14 * 86400
          and magpie_certificate_end_seconds - time()
          < (magpie_certificate_end_seconds - magpie_certificate_begin_seconds) / 6
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.setting }} of {{ $labels.instance }} expires soon or has expired"
          description: "Replace the certificate file. Releases up to 0.3.0 also need systemctl reload magpied."
      - alert: MagpieFileNotLoaded
        expr: magpie_files_not_loaded > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A changed file of {{ $labels.instance }} is not in effect"
          description: "The node keeps its previous settings, users, keys or certificates, and a restart may fail. The log names the file."
      - alert: MagpieForwardingFails
        expr: >
          sum without (answer) (rate(magpie_forward_failures_total[5m]))
          > 0.01 * rate(magpie_forwarded_total[5m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the commands forwarded by {{ $labels.instance }} fail"
          description: "Another node is slow or unreachable. magpiectl stats peers shows which."
      - alert: MagpieEvictsEarly
        # A full cache is normal.  It is too small if it evicts what was used a moment ago.
        expr: >
          magpie_evicted_idle_seconds{cache_role!="gateway"} < 60
          and rate(magpie_evictions_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cache is full on {{ $labels.instance }}. Items last used {{ $value }} s ago are evicted"
          description: "Clients miss items that they used a moment ago. Raise memory_limit or add a node. With flash, magpiectl status says whether memory or flash is short."
      - alert: MagpieRefusesWrites
        expr: rate(magpie_refused_total{reason="no_memory"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses writes for lack of memory"
          description: "Evictions are off (evict=no, -M), or memory_limit is too small for the values."
      - alert: MagpieRefusesConnections
        # With maxconns_fast=no the node rejects nothing; new clients wait.
        expr: >
          rate(magpie_connections_rejected_total[5m]) > 0
          or magpie_connections >= magpie_connections_limit
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is at max_connections: new clients are not served"
          description: "Raise max_connections, or find the client that opens so many."
      - alert: MagpieSlow
        expr: magpie:command_duration_seconds:p99_5m{command=~"get|forwarded"} > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1 % of the {{ $labels.command }} commands at {{ $labels.instance }} take longer than 10 ms"
          description: "Check CPU load, hot keys (magpiectl stats hotkeys) and the other nodes (magpiectl stats peers)."

      # These metrics of the nodes include all gateways, also those that are not scraped.
      - alert: MagpieAppsDelayed
        expr: max by (cluster, namespace, job, service, app, peer) (magpie_app_delay_seconds) > 0.25
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }} delays commands by up to {{ $value | humanizeDuration }}"
          description: "Check the log of that node or gateway for pauses, and its CPU quota, swap, host and network."
      - alert: MagpieAppsSlow
        expr: >
          histogram_quantile(0.99, sum by (cluster, namespace, job, service, app, le)
          (rate(magpie_app_duration_seconds_bucket[5m]))) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Applications wait over 10 ms for 1 % of their commands to {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }}"
          description: "magpiectl top lists the slow commands with their gateways and nodes."
      - alert: MagpieAppsUnanswered
        expr: >
          sum by (cluster, namespace, job, service, app) (rate(magpie_app_unanswered_total[5m]))
          > 0.01 * sum by (cluster, namespace, job, service, app)
          (rate(magpie_app_duration_seconds_bucket{le="+Inf"}[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "More than 1 % of the commands to {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }} get no answer from a node"
          description: "Applications see misses and errors. Run magpiectl status, and check the network between gateways and nodes."
      - alert: MagpieAppsRejected
        # MagpieRefusesConnections covers the servers that are scraped.
        expr: >
          sum by (cluster, namespace, job, service, app)
          (rate(magpie_app_rejected_connections_total[5m])) > 0
          unless on (cluster, namespace, job, service, app)
          rate(magpie_connections_rejected_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A gateway of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ or $labels.service $labels.app $labels.job }} is at max_connections: new clients are not served"
          description: "magpiectl gateways shows the clients of each. Raise its max_connections."
