{{- if .Values.region }}
{{- $name := include "magpie.name" . | printf "%s-regions" }}
{{- $given := .Values.regionGateway | default dict }}
{{- $service := $given.service | default dict }}
{{- $type := $service.type | default "ClusterIP" }}
{{- $gateway := dict "Values" (dict "gateway" (pick $given "resources") "extraArgs" .Values.extraArgs) | include "magpie.gateway" | fromJson }}
{{- /* The context of the shared templates.  These pods have their own certificate, and one login. */}}
{{- $values := omit .Values "auth" "tls" "redis" }}
{{- $_ := dict "enabled" true "username" "region" "existingSecret" .Values.regionSecret "existingSecretPasswordKey" "password" | set $values "auth" }}
{{- $_ := dict "enabled" true "existingSecret" ($given.tlsSecret | default .Values.regionSecret) | set $values "tls" }}
{{- $_ := dict "enabled" false | set $values "redis" }}
{{- $_ := dict "source" "none" | set $values "zones" }}
{{- /* The next upgrade reads this annotation. */}}
{{- $annotations := merge (dict "magpie/region-flush" (include "magpie.regionFlush" .)) ($service.annotations | default dict) }}
{{- $own := dict "Values" $values "Release" .Release "app" $name "isForRegions" true -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $own dict $annotations) | nindent 2 }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  {{- include "magpie.given" (list $service "externalTrafficPolicy") | indent 2 }}
  {{- end }}
  {{- if eq $type "LoadBalancer" }}
  {{- include "magpie.given" (list $service "loadBalancerIP" "loadBalancerSourceRanges") | indent 2 }}
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - {name: memcached, port: {{ $service.port | default 11211 }}, targetPort: 11211
      {{- with and (ne $type "ClusterIP") $service.nodePort }}, nodePort: {{ . }}{{ end }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $own) | nindent 2 }}
spec:
  replicas: {{ $given.replicaCount | default 2 }}
  {{- include "magpie.given" (list .Values "minReadySeconds" "revisionHistoryLimit") | indent 2 }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      # Prometheus has no login here, so the pods lack its annotations.
      {{- include "magpie.metadata" (list $own (merge (dict "cache_role" "gateway") (.Values.podLabels | default dict)) .Values.podAnnotations) | nindent 6 }}
    spec:
      {{- include "magpie.pod" $own | nindent 6 }}
      containers:
        - name: magpied
          {{- include "magpie.image" . | nindent 10 }}
          {{- include "magpie.command" (list $own) | nindent 10 }}
          # The last arguments win over extraArgs.
          args:
            {{- list "--tenant=region" "--key-prefix=" "--tls=yes" "--auth-file=/run/magpie/users" "--cluster-commands=no" | concat $gateway.args | toYaml | nindent 12 }}
          env:
            # The nodes' extraArgs and extraEnvVars may refer to it.
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: MAGPIE_NODE_ID
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          {{- include "magpie.env" $own | indent 10 }}
          ports:
            - {name: memcached, containerPort: 11211}
            - {name: http, containerPort: 8080}
          # The gateway serves until every machine has removed it from the Service.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          {{- include "magpie.probes" $own | indent 10 }}
          resources:
            {{- toYaml $gateway.resources | nindent 12 }}
          {{- include "magpie.unlessDisabled" (list "securityContext" .Values.containerSecurityContext) | nindent 10 }}
          volumeMounts:
            {{- include "magpie.mounts" $own | indent 12 }}
      volumes:
        {{- include "magpie.volumes" $own | indent 8 }}
{{- end }}
