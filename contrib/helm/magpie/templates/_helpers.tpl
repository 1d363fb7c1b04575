{{/* "helm upgrade --reuse-values" supplies no defaults for values that version 0.2.0 lacked. */}}

{{/* The pods of a StatefulSet with a longer name cannot be created. */}}
{{- define "magpie.name" -}}
{{- $chart := .Values.nameOverride | default "magpie" -}}
{{- $name := contains $chart .Release.Name | ternary .Release.Name (print .Release.Name "-" $chart) -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* A name that is unique in a namespace that releases share.  Takes the context and the namespace. */}}
{{- define "magpie.nameIn" -}}
{{- $top := first . -}}
{{- if ne (last . | default $top.Release.Namespace) $top.Release.Namespace }}{{ $top.Release.Namespace }}.{{ end }}
{{- include "magpie.name" $top -}}
{{- end }}

{{- define "magpie.workload" -}}
{{- .Values.workload | default "StatefulSet" -}}
{{- end }}

{{- define "magpie.isDeployment" -}}
{{- if eq (include "magpie.workload" .) "Deployment" }}yes{{ end }}
{{- end }}

{{/* The workload of this release as JSON; empty at an installation and in "helm template". */}}
{{- define "magpie.existing" -}}
{{- if not (hasKey . "existing") }}
{{- $_ := lookup "apps/v1" (include "magpie.workload" .) .Release.Namespace (include "magpie.name" .) | set . "existing" }}
{{- end }}
{{- toJson .existing -}}
{{- end }}

{{/*
The labels and annotations of an object.  Takes the context, then optionally its own of each.
A member "app" of the context replaces the label of the nodes.
*/}}
{{- define "magpie.metadata" -}}
{{- $top := first . -}}
{{- $own := concat (rest .) (list dict dict) -}}
{{- $standard := dict "app.kubernetes.io/name" ($top.Values.nameOverride | default "magpie") "app.kubernetes.io/instance" $top.Release.Name -}}
labels:
  {{- merge (dict "app" ($top.app | default (include "magpie.name" $top))) (index $own 0 | default dict) ($top.Values.commonLabels | default dict) $standard | toYaml | nindent 2 }}
{{- with merge dict (index $own 1 | default dict) ($top.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Prints the members of a map that are not empty.  Takes the map, then the names of members. */}}
{{- define "magpie.given" -}}
{{- range $key := rest . }}
{{- with get (first $) $key }}
{{ toYaml (dict $key .) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Prints a map as a member, unless its "enabled" is false.  Takes the name and the map. */}}
{{- define "magpie.unlessDisabled" -}}
{{- $map := last . | default dict -}}
{{- if ne (toString $map.enabled) "false" }}
{{- omit $map "enabled" | dict (first .) | toYaml }}
{{- end }}
{{- end }}

{{/* The registry of a parent chart does not apply to a repository that names its own. */}}
{{- define "magpie.image" -}}
{{- $image := .Values.image -}}
{{- $global := regexMatch "^([^/]*[.:][^/]*|localhost)/" $image.repository | ternary "" (.Values.global).imageRegistry -}}
{{- $path := list ($global | default $image.registry | default "" | trimSuffix "/") $image.repository | compact | join "/" -}}
image: "{{ $path }}:{{ $image.tag | default .Chart.AppVersion }}{{ with $image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ $image.pullPolicy }}
{{- end }}

{{- define "magpie.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $account.name | default (empty $account.create | ternary "" (include "magpie.name" .)) -}}
{{- end }}

{{/* What the pods of nodes, gateways and the test share. */}}
{{- define "magpie.pod" -}}
# Services named "magpie..." would set variables MAGPIE_..., which are settings.
enableServiceLinks: false
automountServiceAccountToken: {{ or .Values.automountServiceAccountToken (.Values.serviceAccount).automountServiceAccountToken false }}
{{- with include "magpie.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
{{ include "magpie.unlessDisabled" (list "securityContext" .Values.podSecurityContext) }}
{{- $secrets := list }}
{{- range list .Values.imagePullSecrets .Values.image.pullSecrets (.Values.global).imagePullSecrets }}
{{- range . }}
{{- $secrets = kindIs "string" . | ternary (dict "name" .) . | append $secrets }}
{{- end }}
{{- end }}
{{- include "magpie.given" (list (dict "imagePullSecrets" (uniq $secrets)) "imagePullSecrets") }}
{{- include "magpie.given" (list .Values "nodeSelector" "tolerations" "priorityClassName" "schedulerName" "runtimeClassName" "hostAliases" "dnsPolicy" "dnsConfig") }}
{{- end }}

{{/* extraArgs as a JSON list of strings.  Helm would print 2000000 as 2e+06. */}}
{{- define "magpie.args" -}}
{{- $args := list }}
{{- range .Values.extraArgs }}
{{- $args = kindIs "string" . | ternary . (toJson .) | append $args }}
{{- end }}
{{- toJson $args -}}
{{- end }}

{{/*
The values of the gateways with their defaults, and the "args" of magpied, as JSON.  A gateway needs
the nodes' arguments, such as cluster_name; its own come later and win.
*/}}
{{- define "magpie.gateway" -}}
{{- $given := deepCopy .Values.gateway }}
{{- $resources := dict "requests" (dict "cpu" "50m") "limits" (dict "memory" "256Mi") }}
{{- $gateway := dict "resources" $resources "memoryLimit" "auto" "nodeSelector" (dict "kubernetes.io/os" "linux") "tolerations" (list (dict "operator" "Exists")) | merge $given }}
{{- $own := dict "Values" $gateway }}
{{- $fixed := list "--weight=0" "--threads=2" (include "magpie.memoryLimit" $own | print "--memory-limit=") }}
{{- concat (include "magpie.args" . | fromJsonArray) $fixed (include "magpie.args" $own | fromJsonArray) | set $gateway "args" | toJson -}}
{{- end }}

{{- define "magpie.port" -}}
{{- (.Values.service.ports).memcached | default .Values.service.port -}}
{{- end }}

{{/* Not empty if the nodes need a cluster key: without one, their port bypasses logins and TLS. */}}
{{- define "magpie.hasKeys" -}}
{{- if or .Values.auth.enabled .Values.tls.enabled .Values.clusterKeys.existingSecret }}yes{{ end }}
{{- end }}

{{- define "magpie.authSecret" -}}
{{- coalesce .Values.auth.existingSecret .Values.auth.existingPasswordSecret (include "magpie.name" . | printf "%s-auth") -}}
{{- end }}

{{- define "magpie.passwordKey" -}}
{{- $auth := .Values.auth -}}
{{- if and $auth.existingPasswordSecret (not $auth.existingSecret) (eq $auth.existingSecretPasswordKey "password") -}}
memcached-password
{{- else }}
{{- $auth.existingSecretPasswordKey }}
{{- end }}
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
    items: [{key: {{ include "magpie.passwordKey" . | quote }}, path: password}]
{{- end }}
{{- if and .Values.tls.enabled (not .isForRegions) }}
- secret:
    name: {{ include "magpie.tlsSecret" . }}
    items: [{key: ca.crt, path: ca.crt}]
{{- end }}
{{- end }}
