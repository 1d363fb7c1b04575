{{- $name := include "magpie.name" . }}
{{- include "magpie.validate" . }}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $extraEnv := list }}
{{- range .Values.extraEnvVars }}
{{- $extraEnv = append $extraEnv .name }}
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
      {{- include "magpie.metadata" (list $ .Values.podLabels (include "magpie.podAnnotations" . | fromJson)) | nindent 6 }}
    spec:
      {{- include "magpie.pod" . | nindent 6 }}
      # Twice drain_timeout plus 10 s, and 5 s of preStop.{{ if $sizes.flash }}  Closing flash takes 20 s more.{{ end }}
      terminationGracePeriodSeconds: {{ int $sizes.grace }}
      {{- with include "magpie.affinity" . | fromJson }}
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
      {{- $findZone := include "magpie.zoneContainer" (list $ (print $name "-nodes") .Values.resources) }}
      {{- if or $findZone .Values.initContainers }}
      initContainers:
        {{- indent 8 $findZone }}
        {{- with .Values.initContainers }}
        {{- tpl (toYaml .) $ | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        - name: magpied
          {{- include "magpie.image" . | nindent 10 }}
          {{- include "magpie.command" (list $ "wait-for-seeds") | nindent 10 }}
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
            - {name: MAGPIE_HOST, value: $(POD_IP)}
            {{- if not (has "MAGPIE_MEMORY_LIMIT" $extraEnv) }}
            - {name: MAGPIE_MEMORY_LIMIT, value: {{ include "magpie.memoryLimit" . }}}
            {{- end }}
            # A pod cannot tell a restart from a scale-down, so it keeps its place.
            - {name: MAGPIE_LEAVE_ON_STOP, value: "no"}
            {{- if not (has "MAGPIE_DRAIN_TIMEOUT" $extraEnv) }}
            # A pod waits at most this long for others to copy from it: 224 s for each GiB of items.
            - {name: MAGPIE_DRAIN_TIMEOUT, value: {{ int $sizes.drain }}s}
            {{- end }}
            {{- if .Values.persistence.enabled }}
            - {name: MAGPIE_DATA_DIR, value: /data/magpie}
            {{- end }}
            {{- if $sizes.flash }}
            - {name: MAGPIE_FLASH_PATH, value: "/flash/values:{{ int $sizes.flash }}m"}
            # After a crash of the container, the node finds there which values are still valid.
            - {name: RUNTIME_DIRECTORY, value: /run/magpie-flash}
            {{- end }}
          {{- include "magpie.env" . | indent 10 }}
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
          {{- include "magpie.probes" . | indent 10 }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- include "magpie.unlessDisabled" (list "securityContext" .Values.containerSecurityContext) | nindent 10 }}
          {{- if or .Values.persistence.enabled $sizes.flash (include "magpie.mounts" .) }}
          volumeMounts:
            {{- if .Values.persistence.enabled }}
            - {name: data, mountPath: /data}
            {{- end }}
            {{- if $sizes.flash }}
            - {name: flash, mountPath: /flash}
            - {name: magpie-flash-map, mountPath: /run/magpie-flash}
            {{- end }}
            {{- include "magpie.mounts" . | indent 12 }}
          {{- end }}
        {{- with .Values.sidecars }}
        {{- tpl (toYaml .) $ | nindent 8 }}
        {{- end }}
      {{- if or $sizes.flash (include "magpie.volumes" .) }}
      volumes:
        {{- if $sizes.flash }}
        - name: magpie-flash-map
          emptyDir: {medium: Memory}
        {{- end }}
        {{- include "magpie.volumes" . | indent 8 }}
      {{- end }}
  {{- if or .Values.persistence.enabled $sizes.flash }}
  # Immutable, and therefore without commonLabels.
  volumeClaimTemplates:
    {{- if .Values.persistence.enabled }}
    {{- $volume := include "magpie.volume" . | fromJson }}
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
    {{- if $sizes.flash }}
    {{- $volume := list . (int $sizes.items) | include "magpie.flashClaim" | fromJson }}
    - metadata:
        name: flash
      spec:
        accessModes: [ReadWriteOnce]
        {{- if hasKey $volume "storageClassName" }}
        storageClassName: {{ quote $volume.storageClassName }}
        {{- end }}
        resources:
          requests: {storage: {{ $volume.size }}}
    {{- end }}
  {{- end }}
