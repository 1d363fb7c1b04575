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
