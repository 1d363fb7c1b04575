{{- $dashboard := .Values.metrics.dashboard | default dict }}
{{- if $dashboard.enabled -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "magpie.nameIn" (list $ $dashboard.namespace) }}-dashboard
  {{- with $dashboard.namespace }}
  namespace: {{ quote . }}
  {{- end }}
  {{- include "magpie.metadata" (list $ ($dashboard.labels | default (dict "grafana_dashboard" "1")) $dashboard.annotations) | nindent 2 }}
data:
  magpie.json: {{ .Files.Get "files/grafana.json" | toJson }}
{{- end }}
