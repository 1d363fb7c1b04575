{{- $name := include "magpie.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "magpie.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {app: {{ $name }}}
  ports:
    - {name: memcached, port: {{ .Values.service.port }}, targetPort: 11211}
    {{- if .Values.redis.enabled }}
    - {name: redis, port: {{ .Values.redis.port }}, targetPort: redis}
    {{- end }}
---
# The nodes find each other by this name, which lists all pods, ready or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "magpie.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: memcached, port: 11211}
    - {name: cluster, port: 21211}
    - {name: gossip, port: 21211, protocol: UDP}
    - {name: http, port: 8080}
