{{- $name := include "magpie.name" . }}
{{- $hasKeys := include "magpie.hasKeys" . }}
{{- $scheme := .Values.tls.enabled | ternary "HTTPS" "HTTP" }}
{{- include "magpie.validate" . }}
{{- $drain := include "magpie.drainSeconds" . | int }}
{{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" }}
{{- if .Values.tls.enabled }}
{{- $_ := set $annotations "prometheus.io/scheme" "https" }}
{{- end }}
{{- if and .Values.auth.enabled .Values.auth.password }}
{{- $_ := set $annotations "checksum/password" (print $name .Values.auth.password | sha256sum | trunc 4) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "magpie.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicaCount }}
  # The nodes look for each other before they are ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels:
        {{- merge (include "magpie.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- mergeOverwrite $annotations .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "magpie.pod" . | nindent 6 }}
      # Longer than twice drain_timeout, plus preStop.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default (mul 2 $drain | add 15) }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ $name }}}
        {{- end }}
      containers:
        - name: magpied
          {{- include "magpie.image" . | nindent 10 }}
          {{- if $hasKeys }}
          # A node rewrites its copy of the cluster keys when they are rotated.
          command:
            - wait-for-seeds
            - sh
            - -ec
            - |
              umask 077
              test -s /run/magpie/cluster.keys || cat /etc/magpie/cluster.keys > /run/magpie/cluster.keys
              {{- if .Values.auth.enabled }}
              printf '%s:%s\n' {{ .Values.auth.username }} "$(head -n 1 /etc/magpie/password)" > /run/magpie/users
              {{- end }}
              exec magpied "$@"
            - magpied
          {{- else }}
          command: [wait-for-seeds, magpied]
          {{- end }}
          {{- with .Values.extraArgs }}
          args:
            {{- toStrings . | toYaml | nindent 12 }}
          {{- end }}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # A restarted pod has a new address, but the same place in the ring.
            - name: MAGPIE_NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- /* Images of 0.1.0 and 0.2.0 would not start with this setting. */}}
            {{- if not (toString .Values.image.tag | regexMatch "^0\\.[12]\\.0") }}
            # Pods of another release or namespace are refused, even at a reused address.
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: MAGPIE_INSTALLATION, value: $(POD_NAMESPACE)/{{ $name }}}
            {{- end }}
            - {name: MAGPIE_HOST, value: $(POD_IP)}
            - {name: MAGPIE_JOIN, value: {{ $name }}-nodes}
            - {name: MAGPIE_HTTP, value: "*:8080"}
            - {name: MAGPIE_MEMORY_LIMIT, value: {{ .Values.memoryLimit }}}
            # A pod cannot tell a restart from a scale-down, so it keeps its place.
            - {name: MAGPIE_LEAVE_ON_STOP, value: "no"}
            # A pod waits this long for others to copy from it: 32 s for each GiB, at least 60 s.
            - {name: MAGPIE_DRAIN_TIMEOUT, value: {{ $drain }}s}
            {{- if .Values.redis.enabled }}
            - {name: MAGPIE_RESP_PORT, value: "6379"}
            {{- end }}
            {{- if .Values.persistence.enabled }}
            - {name: MAGPIE_DATA_DIR, value: /data/magpie}
            {{- end }}
            {{- if $hasKeys }}
            - {name: MAGPIE_CLUSTER_KEYS, value: /run/magpie/cluster.keys}
            {{- end }}
            {{- if .Values.auth.enabled }}
            - {name: MAGPIE_AUTH_FILE, value: /run/magpie/users}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: MAGPIE_TLS, value: "yes"}
            - {name: MAGPIE_TLS_CERT, value: /etc/magpie/tls.crt}
            - {name: MAGPIE_TLS_KEY, value: /etc/magpie/tls.key}
            {{- end }}
            {{- with .Values.extraEnvVars }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: memcached, containerPort: 11211}
            - {name: cluster, containerPort: 21211}
            - {name: gossip, containerPort: 21211, protocol: UDP}
            - {name: http, containerPort: 8080}
            {{- if .Values.redis.enabled }}
            - {name: redis, containerPort: 6379}
            {{- end }}
          # The node serves until every machine has removed it from the Service.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          readinessProbe:
            httpGet: {path: /health, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /health/live, port: http, scheme: {{ $scheme }}}
            initialDelaySeconds: 10
            periodSeconds: 10
            failureThreshold: 6
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          {{- if or $hasKeys .Values.persistence.enabled .Values.extraVolumeMounts }}
          volumeMounts:
            {{- if $hasKeys }}
            - {name: secrets, mountPath: /etc/magpie, readOnly: true}
            - {name: run, mountPath: /run/magpie}
            {{- end }}
            {{- if .Values.persistence.enabled }}
            - {name: data, mountPath: /data}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
      {{- if or $hasKeys .Values.extraVolumes }}
      volumes:
      {{- end }}
      {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $hasKeys }}
        - name: run
          emptyDir: {medium: Memory}
        - name: secrets
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ include "magpie.keysSecret" . }}
                  items: [{key: cluster.keys, path: cluster.keys}]
              {{- if .Values.tls.enabled }}
              - secret:
                  name: {{ include "magpie.tlsSecret" . }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
              {{- end }}
              {{- include "magpie.clientFiles" . | indent 14 }}
      {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
  {{- end }}
