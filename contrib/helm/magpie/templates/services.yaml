{{- $name := include "magpie.name" . }}
{{- $service := .Values.service }}
{{- $zone := empty $service.preferZone | ternary "{}" (include "magpie.preferZone" .) | fromJson }}
{{- $isExternal := ne $service.type "ClusterIP" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $ $service.labels (merge dict ($service.annotations | default dict) ($zone.annotations | default dict))) | nindent 2 }}
spec:
  type: {{ $service.type }}
  {{- include "magpie.given" (list $service "clusterIP" "sessionAffinity" "sessionAffinityConfig") | indent 2 }}
  {{- with $zone.spec }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if $isExternal }}
  {{- include "magpie.given" (list $service "externalTrafficPolicy") | indent 2 }}
  {{- end }}
  {{- if eq $service.type "LoadBalancer" }}
  {{- include "magpie.given" (list $service "loadBalancerIP" "loadBalancerSourceRanges") | indent 2 }}
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - {name: memcached, port: {{ include "magpie.port" . }}, targetPort: 11211
      {{- with and $isExternal ($service.nodePorts).memcached }}, nodePort: {{ . }}{{ end }}}
    {{- if .Values.redis.enabled }}
    - {name: redis, port: {{ .Values.redis.port }}, targetPort: redis}
    {{- end }}
    {{- with $service.extraPorts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
# The nodes find each other by this name, which lists all pods, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  {{- include "magpie.metadata" (list $ (dict "prometheus-job" "magpie")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: memcached, port: 11211}
    - {name: cluster, port: 21211}
    - {name: gossip, port: 21211, protocol: UDP}
    - {name: http, port: 8080}
