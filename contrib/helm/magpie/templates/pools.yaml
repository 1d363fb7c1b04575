{{- if .Values.pools }}
{{- if include "magpie.isBefore040" . }}{{ fail "pools need an image of 0.4.0 or later" }}{{ end }}
{{- $owners := dict }}
{{- $reserved := 0.0 }}
{{- $level := list .Values.extraArgs .Values.extraEnvVars "write_level" | include "magpie.setting" -}}
# The nodes load a change without a restart, and pass it on to the gateways.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "magpie.name" . }}-pools
  {{- include "magpie.metadata" (list $) | nindent 2 }}
data:
  pools: |
    # name  options
    {{- range $name, $pool := .Values.pools }}
    {{- if $pool }}
    {{- $travels := has $pool.regions (list "writes" "deletes") }}
    {{- /* A pod would not start with these errors. */}}
    {{- if and (eq $name "default") (or $pool.prefixes $pool.level) }}
    {{- fail "pools.default has all other keys, and takes no prefixes or level" }}
    {{- else if not (or (eq $name "default") $pool.prefixes) }}
    {{- fail (printf "pools.%s has no prefixes" $name) }}
    {{- else if and $pool.near (eq ($pool.level | default $level) "quorum") }}
    {{- fail (printf "pools.%s cannot have near at the level quorum" $name) }}
    {{- else if and $pool.refill (eq ($pool.level | default $level) "quorum") }}
    {{- fail (printf "pools.%s cannot have refill at the level quorum" $name) }}
    {{- else if and $travels (eq ($pool.level | default $level) "quorum") }}
    {{- fail (printf "pools.%s cannot have regions at the level quorum: two regions could grant the same lock" $name) }}
    {{- else if and $travels (not $.Values.region) }}
    {{- fail (printf "pools.%s.regions needs region, the name of this cluster" $name) }}
    {{- else if and $pool.lag (ne (toString $pool.regions) "deletes") }}
    {{- fail (printf "pools.%s.lag goes with regions=deletes" $name) }}
    {{- else if and $.Values.region (concat ($pool.users | default list) ($pool.readers | default list) | has "region") }}
    {{- fail (printf "pools.%s names the user region, which is the login of the other regions" $name) }}
    {{- else if and $.Values.auth.enabled (concat ($pool.users | default list) ($pool.readers | default list) | has $.Values.auth.username) }}
    {{- fail (printf "pools.%s names auth.username, which needs all rights; put tenants into auth.tenantsSecret" $name) }}
    {{- end }}
    {{- $line := list $name }}
    {{- range $pool.prefixes }}
    {{- if hasKey $owners . }}{{ fail (printf "the prefix %s is in pools.%s and pools.%s" . (get $owners .) $name) }}{{ end }}
    {{- $_ := set $owners . $name }}
    {{- $line = append $line (print "prefix=" .) }}
    {{- end }}
    {{- range $option := list "level" "reserve" "max" "near" "refill" "regions" "lag" "users" "readers" }}
    {{- with get $pool $option }}{{ $line = append $line (print $option "=" (join "," .)) }}{{ end }}
    {{- end }}
    {{- if toString $pool.reserve | hasSuffix "%" }}
    {{- $share := trimSuffix "%" $pool.reserve | float64 }}
    {{- $reserved = addf $reserved $share }}
    {{- if and (toString $pool.max | hasSuffix "%") (gt $share (toString $pool.max | trimSuffix "%" | float64)) }}
    {{- fail (printf "pools.%s: reserve is greater than max" $name) }}
    {{- end }}
    {{- end }}
    {{ join " " $line }}
    {{- end }}
    {{- end }}
{{- if gt $reserved 90.0 }}{{ fail (printf "the reserves of the pools add up to %v %%; the limit is 90 %%" $reserved) }}{{ end }}
{{- if gt (len $owners) 1024 }}{{ fail "the pools have more than 1024 prefixes" }}{{ end }}
{{- end }}
