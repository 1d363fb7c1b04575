{{- if (.Values.gateway).enabled }}
{{- $name := include "magpie.name" . | printf "%s-gateway" }}
{{- $gateway := include "magpie.gateway" . | fromJson }}
{{- /* The context of the shared templates.  Gateways run wherever clients do, not where nodes do. */}}
{{- $values := omit .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- $_ := get $gateway $key | set $values $key }}
{{- end }}
{{- $near := include "magpie.preferMachine" . | fromJson }}
{{- $own := dict "Values" $values "Release" .Release "app" $name -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $own (dict "prometheus-job" "magpie-gateway") $near.annotations) | nindent 2 }}
spec:
  {{- with $near.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - {name: memcached, port: {{ include "magpie.port" . }}, targetPort: 11211}
    {{- if .Values.redis.enabled }}
    - {name: redis, port: {{ .Values.redis.port }}, targetPort: redis}
    {{- end }}
    - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $own) | nindent 2 }}
spec:
  {{- include "magpie.given" (list .Values "minReadySeconds" "revisionHistoryLimit") | indent 2 }}
  # A machine's new gateway is ready before its old one stops.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 10%, maxUnavailable: 0}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      # The alerts and the Grafana dashboard recognize gateways by cache_role.
      {{- include "magpie.metadata" (list $own (merge (dict "cache_role" "gateway") (.Values.podLabels | default dict)) (include "magpie.podAnnotations" . | fromJson)) | nindent 6 }}
    spec:
      {{- include "magpie.pod" $own | nindent 6 }}
      {{- include "magpie.given" (list $gateway "affinity") | indent 6 }}
      {{- with include "magpie.zoneContainer" (list $ $name $gateway.resources) }}
      initContainers:
        {{- indent 8 . }}
      {{- end }}
      containers:
        - name: magpied
          {{- include "magpie.image" . | nindent 10 }}
          {{- include "magpie.command" (list $) | nindent 10 }}
          args:
            {{- toYaml $gateway.args | nindent 12 }}
          env:
            # The nodes' extraArgs and extraEnvVars may refer to it.
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: MAGPIE_NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          {{- include "magpie.env" . | indent 10 }}
          ports:
            - {name: memcached, containerPort: 11211}
            - {name: http, containerPort: 8080}
            {{- if .Values.redis.enabled }}
            - {name: redis, containerPort: 6379}
            {{- end }}
          # The gateway serves until every machine has removed it from the Service.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          {{- include "magpie.probes" $own | indent 10 }}
          resources:
            {{- toYaml $gateway.resources | nindent 12 }}
          {{- include "magpie.unlessDisabled" (list "securityContext" .Values.containerSecurityContext) | nindent 10 }}
          {{- with include "magpie.mounts" . }}
          volumeMounts:
            {{- indent 12 . }}
          {{- end }}
      {{- with include "magpie.volumes" . }}
      volumes:
        {{- indent 8 . }}
      {{- end }}
{{- end }}
