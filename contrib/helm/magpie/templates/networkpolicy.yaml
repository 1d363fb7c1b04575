{{- if .Values.networkPolicy.enabled }}
{{- $name := include "magpie.name" . }}
{{- $clients := .Values.networkPolicy.from }}
{{- if $clients }}
{{- /* magpiectl runs in the pods of nodes, gateways, backups and the test. */}}
{{- $own := dict "key" "app" "operator" "In" "values" (list $name (print $name "-gateway") (print $name "-client")) }}
{{- $clients = list $own | dict "matchExpressions" | dict "podSelector" | append $clients }}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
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
        {{- range .Values.service.extraPorts }}
        - {port: {{ .targetPort | default .port }}, protocol: {{ .protocol | default "TCP" }}}
        {{- end }}
      {{- with $clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - from:
        - podSelector:
            matchLabels: {app: {{ $name }}}
      ports:
        - {port: 21211}
        - {port: 21211, protocol: UDP}
    {{- $gateways := .Values.networkPolicy.gateways | default list }}
    {{- if (.Values.gateway).enabled }}
    {{- $gateways = dict "app" (print $name "-gateway") | dict "matchLabels" | dict "podSelector" | append $gateways }}
    {{- end }}
    {{- if .Values.region }}
    {{- $gateways = dict "app" (print $name "-regions") | dict "matchLabels" | dict "podSelector" | append $gateways }}
    {{- end }}
    {{- with $gateways }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {port: 21211}
    {{- end }}
{{- if .Values.region }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-regions
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app: {{ $name }}-regions}
  ingress:
    - ports:
        - {port: 11211}
      {{- with .Values.networkPolicy.regions }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- if (.Values.gateway).enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-gateway
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app: {{ $name }}-gateway}
  ingress:
    - ports:
        - {port: 11211}
        - {port: 8080}
        {{- if .Values.redis.enabled }}
        - {port: 6379}
        {{- end }}
      {{- with $clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
