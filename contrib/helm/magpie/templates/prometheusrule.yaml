{{- $rule := .Values.metrics.prometheusRule | default dict }}
{{- if $rule.enabled }}
{{- /* Each release has its own rules, so every selector is limited to its pods. */}}
{{- $name := include "magpie.name" . }}
{{- $pods := print $name "-[0-9]+" }}
{{- if include "magpie.isDeployment" . }}
{{- /* The hash of the ReplicaSet has these characters.  A long name cuts its end off. */}}
{{- $pods = print $name "-[4-9bcdf]{4,}-?[a-z0-9]{5}" }}
{{- end }}
{{- if (.Values.gateway).enabled }}
{{- $pods = printf "%s|%s[a-z0-9]{5}" $pods (print $name "-gateway-" | trunc 58) }}
{{- end }}
{{- $own := printf "${1}{namespace=%q,pod=~%q}" .Release.Namespace $pods }}
{{- $groups := (.Files.Get "files/magpie.rules.yml" | fromYaml).groups }}
{{- range $groups }}
{{- range .rules }}
{{- $_ := regexReplaceAll "\\b(up|magpie[_:][\\w:]+)\\b" .expr $own | replace "}{" "," | trim | set . "expr" }}
{{- end }}
{{- end }}
{{- with deepCopy ($rule.rules | default list) }}
{{- range . }}
{{- $_ := tpl (toString .expr) $ | set . "expr" }}
{{- end }}
{{- $groups = dict "name" "extra" "rules" . | append $groups }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "magpie.nameIn" (list $ $rule.namespace) }}
  {{- with $rule.namespace }}
  namespace: {{ quote . }}
  {{- end }}
  {{- include "magpie.metadata" (list $ (merge dict ($rule.labels | default dict) ($rule.additionalLabels | default dict))) | nindent 2 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
