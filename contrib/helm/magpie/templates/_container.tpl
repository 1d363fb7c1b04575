{{/* What the pods of nodes and gateways share. */}}

{{/* Not empty for images of 0.1.0 and 0.2.0, which lack installation, gateways and long zones. */}}
{{- define "magpie.isOldImage" -}}
{{- if toString .Values.image.tag | regexMatch "^0\\.[12]\\.0" }}yes{{ end }}
{{- end }}

{{/* Not empty for images that lack drain_timeout=auto and wait-for-successor. */}}
{{- define "magpie.isBefore040" -}}
{{- if toString .Values.image.tag | regexMatch "^v?0\\.[123]\\.0" }}yes{{ end }}
{{- end }}

{{/* Not empty for images that lack region_flush. */}}
{{- define "magpie.isBefore060" -}}
{{- if toString .Values.image.tag | regexMatch "^v?0\\.[1-5]\\.0" }}yes{{ end }}
{{- end }}

{{/* A volume with the files for ask-kubernetes.  Takes the seconds for which the token is valid. */}}
{{- define "magpie.token" -}}
projected:
  sources:
    - serviceAccountToken: {path: token, expirationSeconds: {{ . }}}
    - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
    - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}

{{/* The annotations of a pod, as JSON. */}}
{{- define "magpie.podAnnotations" -}}
{{- $annotations := dict }}
{{- if ne (toString .Values.metrics.enabled) "false" }}
{{- $annotations = dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" }}
{{- if .Values.tls.enabled }}
{{- $_ := set $annotations "prometheus.io/scheme" "https" }}
{{- end }}
{{- end }}
{{- if and .Values.auth.enabled .Values.auth.password }}
{{- $_ := set $annotations "checksum/password" (print (include "magpie.name" .) .Values.auth.password | sha256sum | trunc 4) }}
{{- end }}
{{- mergeOverwrite $annotations (.Values.podAnnotations | default dict) | toJson -}}
{{- end }}

{{/* The command of the container.  Takes the context, then the programs that precede magpied. */}}
{{- define "magpie.command" -}}
{{- $top := first . }}
{{- $before := rest . }}
{{- if include "magpie.zoneSource" $top }}{{ $before = append $before "with-zone" }}{{ end -}}
command:
  {{- range $before }}
  - {{ . }}
  {{- end }}
  - sh
  - -ec
  - |
    {{- if include "magpie.hasKeys" $top }}
    # magpied rewrites its key file, and needs the user's name before the password.  So it reads
    # copies, which are replaced when their Secret changes.
    umask 077
    renew() { # file of the Secret, copy, prefix, lines, pattern of a valid line
      text=$(head -n "$4" "/etc/magpie/$1") && copy=/run/magpie/$2 || return
      test -e "$copy.source" && test "$text" = "$(cat "$copy.source")" && return
      if test -e "$copy" && ! printf '%s\n' "$text" | grep -Eq "$5"; then
        echo "$1 of the Secret is invalid; keeping the previous one" >&2
        printf '%s\n' "$text" > "$copy.source"
        return
      fi
      printf '%s\n' "${text:+$3$text}" > "$copy.next" && mv "$copy.next" "$copy" &&
        printf '%s\n' "$text" > "$copy.source"
    }
    renew_all() {
      renew cluster.keys cluster.keys '' 9999 '^[[:space:]]*[A-Za-z0-9+/]{43}='
      {{- if $top.Values.auth.tenantsSecret }}
      renew password login {{ $top.Values.auth.username }}: 1 .
      renew tenants tenants '' 9999 '.:.|^$|^ *#'
      all=$(cat /run/magpie/login /run/magpie/tenants) && copy=/run/magpie/users || return
      test -e $copy && test "$all" = "$(cat $copy)" && return
      printf '%s\n' "$all" > $copy.next && mv $copy.next $copy
      {{- else if $top.Values.auth.enabled }}
      renew password users {{ $top.Values.auth.username }}: 1 .
      {{- end }}
    }
    renew_all
    while sleep 5 && kill -0 "${$}"; do renew_all || :; done &
    {{- end }}
    {{- /*
    A setting that the chart passes unasked needs a line here.  One that a value asks for, such as
    pools_file, must stop an older server.  A version that no line names keeps all settings.
    */}}
    # An older server exits on a setting that it lacks, and its image may have any tag.
    version=$(magpied --version)
    ignore() { # variable, value
      test -z "$2" || echo "ignoring $1, which is unknown to $version" >&2
      unset "$1"
    }
    {{- if not (include "magpie.isOldImage" $top) }}
    case $version in "magpied 0."[12].*) ignore MAGPIE_INSTALLATION "$MAGPIE_INSTALLATION" ;; esac
    {{- end }}
    case $version in "magpied 0."[1-4].*) ignore MAGPIE_OPERATORS "$MAGPIE_OPERATORS" ;; esac
    {{- if and $top.Values.region (ne (toString $top.Values.regionFlush) "false") }}
    case $version in "magpied 0."[1-5].*) ignore MAGPIE_REGION_FLUSH "$MAGPIE_REGION_FLUSH" ;; esac
    {{- end }}
    exec magpied "$@"
  - magpied
{{- end }}

{{/* The last rows of "env", and "envFrom". */}}
{{- define "magpie.env" -}}
{{- $name := include "magpie.name" . }}
  {{- if not (include "magpie.isOldImage" .) }}
  # Pods of another release or namespace are refused, even at a reused address.
  - name: POD_NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
  - {name: MAGPIE_INSTALLATION, value: $(POD_NAMESPACE)/{{ $name }}}
  {{- end }}
  {{- include "magpie.zoneEnv" . | indent 2 }}
  # It outlives a crash of the container, and tells of that and of the valid values on flash.
  - {name: RUNTIME_DIRECTORY, value: /run/magpie-runtime}
  - {name: MAGPIE_JOIN, value: {{ $name }}-nodes}
  - {name: MAGPIE_HTTP, value: "*:8080"}
  {{- if .Values.redis.enabled }}
  - {name: MAGPIE_RESP_PORT, value: "6379"}
  {{- end }}
  {{- if include "magpie.hasKeys" . }}
  - {name: MAGPIE_CLUSTER_KEYS, value: /run/magpie/cluster.keys}
  {{- end }}
  {{- if .Values.auth.enabled }}
  - {name: MAGPIE_AUTH_FILE, value: /run/magpie/users}
  {{- if not (or .isForRegions (toString .Values.image.tag | regexMatch "^v?0\\.[1-4]\\.0")) }}
  - {name: MAGPIE_OPERATORS, value: {{ prepend (.Values.auth.operators | default list) .Values.auth.username | join "," | quote }}}
  {{- end }}
  {{- end }}
  {{- if .Values.tls.enabled }}
  - {name: MAGPIE_TLS, value: "yes"}
  - {name: MAGPIE_TLS_CERT, value: /etc/magpie/tls.crt}
  - {name: MAGPIE_TLS_KEY, value: /etc/magpie/tls.key}
  {{- end }}
  {{- with .Values.extraEnvVars }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- if or .Values.extraEnvVarsCM .Values.extraEnvVarsSecret }}
envFrom:
  {{- with .Values.extraEnvVarsCM }}
  - configMapRef: {name: {{ quote . }}}
  {{- end }}
  {{- with .Values.extraEnvVarsSecret }}
  - secretRef: {name: {{ quote . }}}
  {{- end }}
{{- end }}
{{- end }}

{{- define "magpie.probes" -}}
{{- $scheme := .Values.tls.enabled | ternary "HTTPS" "HTTP" }}
{{- $ready := dict "httpGet" (dict "path" "/health" "port" "http" "scheme" $scheme) }}
{{- if not .app }}
{{- /* This means /health/ready.  An older image, which may have any tag, lacks that route. */}}
{{- $_ := dict "name" "Prefer" "value" "ready" | list | set $ready.httpGet "httpHeaders" }}
{{- end }}
{{- $live := dict "httpGet" (dict "path" "/health/live" "port" "http" "scheme" $scheme) }}
{{- $probes := dict "startupProbe" (merge (dict "enabled" false "failureThreshold" 30) $live) }}
{{- $_ := merge (dict "periodSeconds" 2) $ready | set $probes "readinessProbe" }}
{{- $_ := merge (dict "initialDelaySeconds" 10 "periodSeconds" 10 "failureThreshold" 6) $live | set $probes "livenessProbe" }}
{{- if .app }}
{{- /* A gateway must reach the cluster once.  Later it stays in its Service, and answers with misses. */}}
{{- $_ := merge (dict "periodSeconds" 2 "failureThreshold" 300) (pick $ready "httpGet") | set $probes "startupProbe" }}
{{- /* One for the other regions leaves its Service without nodes, so that they connect to another. */}}
{{- if not .isForRegions }}
{{- $_ := merge (dict "periodSeconds" 2) (pick $live "httpGet") | set $probes "readinessProbe" }}
{{- end }}
{{- else if include "magpie.isDeployment" . }}
{{- /* A container that hangs gets no successor, so it must not wait for one. */}}
{{- $_ := set $probes.livenessProbe "terminationGracePeriodSeconds" 30 }}
{{- end }}
{{- range $key, $probe := $probes }}
{{- with list $key (get $.Values $key | default dict | mergeOverwrite $probe) | include "magpie.unlessDisabled" }}
{{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The rows of "volumeMounts", except the data directory. */}}
{{- define "magpie.mounts" }}
- {name: magpie-runtime, mountPath: /run/magpie-runtime}
{{- if include "magpie.hasKeys" . }}
- {name: secrets, mountPath: /etc/magpie, readOnly: true}
- {name: run, mountPath: /run/magpie}
{{- end }}
{{- if eq (include "magpie.zoneSource" .) "api" }}
- {name: magpie-zone, mountPath: /run/magpie-zone, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The rows of "volumes". */}}
{{- define "magpie.volumes" }}
- name: magpie-runtime
  emptyDir: {medium: Memory}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- if include "magpie.hasKeys" . }}
- name: run
  emptyDir: {medium: Memory}
- name: secrets
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret:
          name: {{ include "magpie.keysSecret" . }}
          items: [{key: cluster.keys, path: cluster.keys}]
      {{- if .Values.tls.enabled }}
      - secret:
          name: {{ include "magpie.tlsSecret" . }}
          items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
      {{- end }}
      {{- with .Values.auth.tenantsSecret }}
      - secret:
          name: {{ quote . }}
          items: [{key: users, path: tenants}]
      {{- end }}
      {{- include "magpie.clientFiles" . | indent 6 }}
{{- end }}
{{- include "magpie.zoneVolumes" . }}
{{- end }}
