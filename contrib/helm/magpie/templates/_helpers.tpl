{{/* The pods of a StatefulSet with a longer name cannot be created. */}}
{{- define "magpie.name" -}}
{{- $name := contains "magpie" .Release.Name | ternary .Release.Name (print .Release.Name "-magpie") -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "magpie.labels" -}}
app: {{ include "magpie.name" . }}
app.kubernetes.io/name: magpie
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "magpie.image" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* What the nodes' pods and the test's pod share. */}}
{{- define "magpie.pod" -}}
# Services named "magpie..." would set variables MAGPIE_..., which are settings.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ toYaml (dict $key .) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if the nodes need a cluster key: without one, their port bypasses logins and TLS. */}}
{{- define "magpie.hasKeys" -}}
{{- if or .Values.auth.enabled .Values.tls.enabled .Values.clusterKeys.existingSecret }}yes{{ end }}
{{- end }}

{{- define "magpie.authSecret" -}}
{{- .Values.auth.existingSecret | default (include "magpie.name" . | printf "%s-auth") -}}
{{- end }}

{{- define "magpie.tlsSecret" -}}
{{- .Values.tls.existingSecret | default (include "magpie.name" . | printf "%s-tls") -}}
{{- end }}

{{- define "magpie.keysSecret" -}}
{{- .Values.clusterKeys.existingSecret | default (include "magpie.name" . | printf "%s-keys") -}}
{{- end }}

{{- define "magpie.serverName" -}}
{{- .Values.tls.serverName | default (include "magpie.name" .) -}}
{{- end }}

{{/* The options of magpiectl in a pod that mounts magpie.clientFiles at /etc/magpie. */}}
{{- define "magpie.ctlOptions" -}}
{{- if .Values.tls.enabled }} --tls --ca /etc/magpie/ca.crt --tls-name {{ include "magpie.serverName" . }}{{ end }}
{{- if .Values.auth.enabled }} --user {{ .Values.auth.username }} --password-file /etc/magpie/password{{ end }}
{{- end }}

{{/* Sources of a projected volume. */}}
{{- define "magpie.clientFiles" -}}
{{- if .Values.auth.enabled }}
- secret:
    name: {{ include "magpie.authSecret" . }}
    items: [{key: {{ .Values.auth.existingSecretPasswordKey | quote }}, path: password}]
{{- end }}
{{- if .Values.tls.enabled }}
- secret:
    name: {{ include "magpie.tlsSecret" . }}
    items: [{key: ca.crt, path: ca.crt}]
{{- end }}
{{- end }}

{{/* A size such as 1400Mi, 2G or 512m, in MiB and rounded down.  0 for any other text. */}}
{{- define "magpie.mebibytes" -}}
{{- $unit := regexFind "[kmgtKMGT]" . | lower -}}
{{- $factor := get (dict "" 0.00000095367431640625 "k" 0.0009765625 "m" 1 "g" 1024 "t" 1048576) $unit -}}
{{- regexFind "^[0-9.]+(e\\+?[0-9]+)?" . | float64 | mulf $factor | floor | int -}}
{{- end }}

{{/* Ends the rendering if the values cannot work. */}}
{{- define "magpie.validate" -}}
{{- $limit := ((.Values.resources).limits).memory -}}
{{- if and (eq .Values.memoryLimit "auto") (not $limit) }}
{{- fail "set resources.limits.memory or memoryLimit: each pod would take 75 % of its machine" }}
{{- end }}
{{- if and $limit (ge (include "magpie.mebibytes" .Values.memoryLimit | int) (toString $limit | include "magpie.mebibytes" | int)) }}
{{- fail "memoryLimit must be below resources.limits.memory" }}
{{- end }}
{{- if and (or .Values.auth.password .Values.auth.existingSecret) (not .Values.auth.enabled) }}
{{- fail "a password is given, but auth.enabled is false: the cache would be open" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "magpie.name" .) }}
{{- $hadKeys := toJson .spec.template.spec | contains "/run/magpie/cluster.keys" }}
{{- if and .spec.replicas (ne $hadKeys (include "magpie.hasKeys" $ | empty | not)) }}
{{- fail "pods with and without auth or tls cannot form one cluster: upgrade to replicaCount=0 first, or install a second release" }}
{{- end }}
{{- end }}
{{- end }}

{{/* Seconds that a stopping pod waits for others to copy from it: its memory at 32 MiB/s. */}}
{{- define "magpie.drainSeconds" -}}
{{- $memory := eq .Values.memoryLimit "auto" | ternary ((.Values.resources).limits).memory .Values.memoryLimit -}}
{{- div (toString $memory | include "magpie.mebibytes" | int) 32 | max 60 -}}
{{- end }}
