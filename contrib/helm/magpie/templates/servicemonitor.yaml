{{- $monitor := .Values.metrics.serviceMonitor }}
{{- $name := include "magpie.name" . }}
{{- if $monitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- merge (include "magpie.labels" . | fromYaml) $monitor.labels | toYaml | nindent 4 }}
spec:
  # The job is "magpie", as the alerts in contrib/monitoring expect.
  jobLabel: app.kubernetes.io/name
  # Only the headless Service has the port "http".
  selector:
    matchLabels: {app: {{ $name }}}
  endpoints:
    - port: http
      interval: {{ $monitor.interval }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "magpie.serverName" . }}
        ca:
          secret: {name: {{ include "magpie.tlsSecret" . }}, key: ca.crt}
      {{- end }}
      {{- if .Values.auth.enabled }}
      basicAuth:
        username: {name: {{ $name }}-user, key: username}
        password:
          name: {{ include "magpie.authSecret" . }}
          key: {{ .Values.auth.existingSecretPasswordKey | quote }}
      {{- end }}
{{- end }}
