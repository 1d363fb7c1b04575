{{/* The value "replicas".  Empty for the default, which must not override extraEnvVarsCM. */}}
{{- define "magpie.replicas" -}}
{{- if ne (.Values.replicas | default 2 | int) 2 }}{{ int .Values.replicas }}{{ end }}
{{- end }}

{{/*
The setting "region_flush": yes or no.  Without the value regionFlush, a new region gets no, and an
existing one keeps what the Service NAME-regions records; the chart of 0.5.0 recorded nothing, and
meant yes.  The workload cannot tell, because some upgrades replace it.
*/}}
{{- define "magpie.regionFlush" -}}
{{- $name := include "magpie.name" . }}
{{- if kindIs "bool" .Values.regionFlush }}
{{- ternary "yes" "no" .Values.regionFlush }}
{{- else }}
{{- $old := lookup "v1" "Service" .Release.Namespace (print $name "-regions") }}
{{- if $old }}
{{- dig "annotations" "magpie/region-flush" "yes" $old.metadata }}
{{- else if not (and .Values.region (lookup "v1" "Secret" .Release.Namespace "")) }}
{{- /* Even an empty list is missing, so Helm sees no cluster.  The region may exist. */ -}}
yes
{{- else -}}
no
{{- end }}
{{- end }}
{{- end }}

{{/* The setting "regions".  A member that is null has been removed. */}}
{{- define "magpie.regions" -}}
{{- $all := list }}
{{- range $name, $address := .Values.regions }}
{{- if $address }}{{ $all = print $name "=" $address | append $all }}{{ end }}
{{- end }}
{{- join "," $all -}}
{{- end }}

{{/* The pod template of the nodes, for the StatefulSet and the Deployment. */}}
{{- define "magpie.node" -}}
{{- $name := include "magpie.name" . }}
{{- $isDeployment := include "magpie.isDeployment" . }}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $extraEnv := list }}
{{- range .Values.extraEnvVars }}
{{- $extraEnv = append $extraEnv .name }}
{{- end -}}
metadata:
  {{- include "magpie.metadata" (list $ .Values.podLabels (include "magpie.podAnnotations" . | fromJson)) | nindent 2 }}
spec:
  {{- include "magpie.pod" . | nindent 2 }}
  # A limit: the pod exits as soon as it has handed over its items.
  terminationGracePeriodSeconds: {{ int $sizes.grace }}
  {{- with include "magpie.affinity" . | fromJson }}
  affinity:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- /*
  A Deployment gets the scheduler's default constraints.  Only these spread over zones and machines,
  also work without zones, and count neither terminating pods nor those of another revision.
  */}}
  {{- include "magpie.given" (list .Values "topologySpreadConstraints") | indent 2 }}
  {{- if not (or .Values.topologySpreadConstraints $isDeployment) }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {app: {{ $name }}}
  {{- end }}
  {{- $findZone := include "magpie.zoneContainer" (list $ (print $name "-nodes") .Values.resources) }}
  {{- if or $findZone .Values.initContainers }}
  initContainers:
    {{- indent 4 $findZone }}
    {{- with .Values.initContainers }}
    {{- tpl (toYaml .) $ | nindent 4 }}
    {{- end }}
  {{- end }}
  containers:
    - name: magpied
      {{- include "magpie.image" . | nindent 6 }}
      {{- include "magpie.command" (list $ "wait-for-seeds") | nindent 6 }}
      {{- with include "magpie.args" . | fromJsonArray }}
      args:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      env:
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        # A node that restarts under its name keeps its place in the ring, at any address.
        - name: MAGPIE_NODE_ID
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - {name: MAGPIE_HOST, value: $(POD_IP)}
        {{- if not (has "MAGPIE_MEMORY_LIMIT" $extraEnv) }}
        - {name: MAGPIE_MEMORY_LIMIT, value: {{ include "magpie.memoryLimit" . }}}
        {{- end }}
        {{- if and (include "magpie.replicas" .) (not (has "MAGPIE_REPLICAS" $extraEnv)) }}
        - {name: MAGPIE_REPLICAS, value: {{ include "magpie.replicas" . | quote }}}
        {{- end }}
        {{- if $isDeployment }}
        # The name of a pod never returns.
        - {name: MAGPIE_LEAVE_ON_STOP, value: "yes"}
        {{- else }}
        # A pod cannot tell a restart from a scale-down, so it keeps its place.
        - {name: MAGPIE_LEAVE_ON_STOP, value: "no"}
        {{- end }}
        {{- if and (or (lt $sizes.drain $sizes.fullDrain) (include "magpie.isBefore040" .)) (not (has "MAGPIE_DRAIN_TIMEOUT" $extraEnv)) }}
        # The stop ends within the grace period.
        - {name: MAGPIE_DRAIN_TIMEOUT, value: {{ int $sizes.drain }}s}
        {{- end }}
        {{- if .Values.persistence.enabled }}
        - {name: MAGPIE_DATA_DIR, value: /data/magpie}
        {{- end }}
        {{- if $sizes.flash }}
        - {name: MAGPIE_FLASH_PATH, value: "/flash/values:{{ int $sizes.flash }}m"}
        {{- end }}
        {{- if .Values.pools }}
        - {name: MAGPIE_POOLS_FILE, value: /etc/magpie-pools/pools}
        {{- end }}
        {{- if .Values.region }}
        - {name: MAGPIE_REGION, value: {{ quote .Values.region }}}
        {{- $isGiven := list .Values.extraArgs .Values.extraEnvVars "region_flush" | include "magpie.setting" }}
        {{- $flush := include "magpie.regionFlush" . }}
        {{- /* A yes that is only inherited stays unset, so that "magpiectl status" advises on it. */}}
        {{- if and (or (eq $flush "no") .Values.regionFlush) (not $isGiven) (not (include "magpie.isBefore060" .)) }}
        - {name: MAGPIE_REGION_FLUSH, value: {{ quote $flush }}}
        {{- end }}
        {{- end }}
        {{- with include "magpie.regions" . }}
        - {name: MAGPIE_REGIONS, value: {{ quote . }}}
        - {name: MAGPIE_REGION_PASSWORD_FILE, value: /etc/magpie-region/password}
        - {name: MAGPIE_REGION_CA, value: /etc/magpie-region/ca.crt}
        {{- end }}
      {{- include "magpie.env" . | indent 6 }}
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
        {{- if $sizes.successor }}
        preStop:
          exec:
            command: [sh, -c, "sleep 5; wait-for-successor /run/magpie-account {{ $name }} {{ $sizes.successor }}"]
        {{- else if not (.Values.lifecycleHooks).preStop }}
        preStop:
          exec: {command: [sleep, "5"]}
        {{- end }}
        {{- with .Values.lifecycleHooks }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- include "magpie.probes" . | indent 6 }}
      {{- $resources := deepCopy (.Values.resources | default dict) }}
      {{- if and $sizes.flash (.Values.flash).emptyDir }}
      {{- /* The scheduler ignores the sizeLimit of a volume. */}}
      {{- $_ := (list . (int $sizes.items) | include "magpie.flashClaim" | fromJson).size | dict "ephemeral-storage" | dict "requests" | merge $resources }}
      {{- end }}
      resources:
        {{- toYaml $resources | nindent 8 }}
      {{- include "magpie.unlessDisabled" (list "securityContext" .Values.containerSecurityContext) | nindent 6 }}
      volumeMounts:
        {{- if .Values.persistence.enabled }}
        - {name: data, mountPath: /data}
        {{- end }}
        {{- if $sizes.flash }}
        - {name: flash, mountPath: /flash}
        {{- end }}
        {{- if $sizes.successor }}
        - {name: magpie-successor, mountPath: /run/magpie-account, readOnly: true}
        {{- end }}
        {{- if .Values.pools }}
        - {name: magpie-pools, mountPath: /etc/magpie-pools, readOnly: true}
        {{- end }}
        {{- if include "magpie.regions" . }}
        - {name: magpie-region, mountPath: /etc/magpie-region, readOnly: true}
        {{- end }}
        {{- include "magpie.mounts" . | indent 8 }}
    {{- with .Values.sidecars }}
    {{- tpl (toYaml .) $ | nindent 4 }}
    {{- end }}
  volumes:
    {{- if $sizes.flash }}
    {{- if .Values.flash.emptyDir }}
    - name: flash
      emptyDir: {sizeLimit: {{ (list . (int $sizes.items) | include "magpie.flashClaim" | fromJson).size }}}
    {{- end }}
    {{- end }}
    {{- if $sizes.successor }}
    - name: magpie-successor
      {{- /* Kubernetes renews it with a fifth of this time left, but not in a terminating pod. */}}
      {{- include "magpie.token" 3600 | nindent 6 }}
    {{- end }}
    {{- if .Values.pools }}
    - name: magpie-pools
      configMap: {name: {{ $name }}-pools}
    {{- end }}
    {{- if include "magpie.regions" . }}
    - name: magpie-region
      secret:
        secretName: {{ quote .Values.regionSecret }}
        defaultMode: 288 # 0440
        items: [{key: password, path: password}, {key: ca.crt, path: ca.crt}]
    {{- end }}
    {{- include "magpie.volumes" . | indent 4 }}
{{- end }}
