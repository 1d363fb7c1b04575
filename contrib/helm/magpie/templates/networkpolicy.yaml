{{- if .Values.networkPolicy.enabled }}
{{- $name := include "magpie.name" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "magpie.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {app: {{ $name }}}
  ingress:
    - ports:
        - {port: 11211}
        - {port: 8080}
        {{- if .Values.redis.enabled }}
        - {port: 6379}
        {{- end }}
    - from:
        - podSelector:
            matchLabels: {app: {{ $name }}}
      ports:
        - {port: 21211}
        - {port: 21211, protocol: UDP}
{{- end }}
