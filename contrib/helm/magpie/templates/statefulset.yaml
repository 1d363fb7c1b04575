{{- $name := include "magpie.name" . }}
{{- $hasKeys := include "magpie.hasKeys" . }}
{{- $scheme := .Values.tls.enabled | ternary "HTTPS" "HTTP" }}
{{- include "magpie.validate" . }}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $extraEnv := list }}
{{- range .Values.extraEnvVars }}
{{- $extraEnv = append $extraEnv .name }}
{{- end }}
{{- $annotations := dict }}
{{- if ne (toString .Values.metrics.enabled) "false" }}
{{- $annotations = dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" }}
{{- if .Values.tls.enabled }}
{{- $_ := set $annotations "prometheus.io/scheme" "https" }}
{{- end }}
{{- end }}
{{- if and .Values.auth.enabled .Values.auth.password }}
{{- $_ := set $annotations "checksum/password" (print $name .Values.auth.password | sha256sum | trunc 4) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicaCount }}
  # The nodes look for each other before they are ready.
  podManagementPolicy: Parallel
  {{- include "magpie.given" (list .Values "minReadySeconds" "revisionHistoryLimit") | indent 2 }}
  {{- with .Values.updateStrategy }}
  {{- if eq (toString .type) "OnDelete" }}
  # In "kubectl apply", the null removes a default that OnDelete forbids.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy:
    type: RollingUpdate
    {{- include "magpie.given" (list . "rollingUpdate") | indent 4 }}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      {{- include "magpie.metadata" (list $ .Values.podLabels (mergeOverwrite $annotations (.Values.podAnnotations | default dict))) | nindent 6 }}
    spec:
      {{- include "magpie.pod" . | nindent 6 }}
      # Twice drain_timeout plus 10 s, and 5 s of preStop.
      terminationGracePeriodSeconds: {{ int $sizes.grace }}
      {{- $affinity := .Values.affinity | default dict }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (dict "app" $name)) }}
      {{- $presets := dict "hard" (list $apart | dict "requiredDuringSchedulingIgnoredDuringExecution") }}
      {{- $_ := dict "weight" 1 "podAffinityTerm" $apart | list | dict "preferredDuringSchedulingIgnoredDuringExecution" | set $presets "soft" }}
      {{- with .Values.podAntiAffinityPreset }}
      {{- $affinity = merge dict $affinity (get $presets . | dict "podAntiAffinity") }}
      {{- end }}
      {{- with $affinity }}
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
      {{- with .Values.initContainers }}
      initContainers:
        {{- tpl (toYaml .) $ | nindent 8 }}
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
          {{- with include "magpie.args" . | fromJsonArray }}
          args:
            {{- toYaml . | nindent 12 }}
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
            {{- if not (has "MAGPIE_MEMORY_LIMIT" $extraEnv) }}
            - {name: MAGPIE_MEMORY_LIMIT, value: {{ include "magpie.memoryLimit" . }}}
            {{- end }}
            # A pod cannot tell a restart from a scale-down, so it keeps its place.
            - {name: MAGPIE_LEAVE_ON_STOP, value: "no"}
            {{- if not (has "MAGPIE_DRAIN_TIMEOUT" $extraEnv) }}
            # A pod waits at most this long for others to copy from it: 224 s for each GiB of items.
            - {name: MAGPIE_DRAIN_TIMEOUT, value: {{ int $sizes.drain }}s}
            {{- end }}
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
          {{- if or .Values.extraEnvVarsCM .Values.extraEnvVarsSecret }}
          envFrom:
            {{- with .Values.extraEnvVarsCM }}
            - configMapRef: {name: {{ quote . }}}
            {{- end }}
            {{- with .Values.extraEnvVarsSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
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
            {{- if not (.Values.lifecycleHooks).preStop }}
            preStop:
              exec: {command: [sleep, "5"]}
            {{- end }}
            {{- with .Values.lifecycleHooks }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- $ready := dict "httpGet" (dict "path" "/health" "port" "http" "scheme" $scheme) }}
          {{- $live := dict "httpGet" (dict "path" "/health/live" "port" "http" "scheme" $scheme) }}
          {{- $probes := dict "startupProbe" (merge (dict "enabled" false "failureThreshold" 30) $live) }}
          {{- $_ := merge (dict "periodSeconds" 2) $ready | set $probes "readinessProbe" }}
          {{- $_ := merge (dict "initialDelaySeconds" 10 "periodSeconds" 10 "failureThreshold" 6) $live | set $probes "livenessProbe" }}
          {{- range $key, $probe := $probes }}
          {{- with list $key (get $.Values $key | default dict | mergeOverwrite $probe) | include "magpie.unlessDisabled" }}
          {{- nindent 10 . }}
          {{- end }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- include "magpie.unlessDisabled" (list "securityContext" .Values.containerSecurityContext) | nindent 10 }}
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
        {{- with .Values.sidecars }}
        {{- tpl (toYaml .) $ | nindent 8 }}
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
  {{- $volume := include "magpie.volume" . | fromJson }}
  # Immutable, and therefore without commonLabels.
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- include "magpie.given" (list .Values.persistence "labels" "annotations") | indent 8 }}
      spec:
        accessModes: {{ .Values.persistence.accessModes | default (list "ReadWriteOnce") | toJson }}
        {{- include "magpie.given" (list .Values.persistence "selector") | indent 8 }}
        {{- if hasKey $volume "storageClassName" }}
        storageClassName: {{ quote $volume.storageClassName }}
        {{- end }}
        resources:
          requests: {storage: {{ $volume.size }}}
  {{- end }}
