{{/* Derives the volumes and the time to stop from the memory of a pod. */}}

{{/* A Kubernetes quantity such as 1400Mi, 1400M or 1.5e9, in MiB and rounded down. */}}
{{- define "magpie.mebibytes" -}}
{{- $number := regexFind "^[0-9.]+([eE][-+]?[0-9]+)?" (toString .) -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 -}}
{{- $units = dict "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 | merge $units -}}
{{- $factor := get $units (toString . | trimPrefix $number) -}}
{{- if not (and $number $factor) }}
{{- fail (printf "%v is not a Kubernetes quantity; write it like 1400Mi or 2G" .) }}
{{- end }}
{{- divf (mulf $number $factor) 1048576 | floor | int -}}
{{- end }}

{{/* A size as magpied reads it, in MiB.  Its units are binary.  Takes the text and a default unit. */}}
{{- define "magpie.settingMebibytes" -}}
{{- $unit := regexFind "[kmgtKMGT]" (first .) | default (last .) | upper -}}
{{- print (regexFind "^[0-9]+" (first .) | default "0") $unit (empty $unit | ternary "" "i") | include "magpie.mebibytes" -}}
{{- end }}

{{/*
The value that extraArgs or extraEnvVars give to a setting, or nothing.  Takes the arguments, the
variables, and a regular expression for the names of the setting.
*/}}
{{- define "magpie.setting" -}}
{{- $names := last . -}}
{{- $value := "" -}}
{{- range index . 1 }}
{{- if regexMatch (printf "^magpie_(%s)$" $names) (lower .name) }}{{ $value = .value | default "" }}{{ end }}
{{- end }}
{{- $option := printf " --(%s)[= ]" (replace "_" "[-_]" $names) -}}
{{- with get (dict "memory_limit" "m" "item_size_max|max_item_size" "I") $names }}
{{- $option = print $option "| -[A-Zv]*" . " *" }}
{{- end }}
{{- range regexFindAll (printf "(%s)[^ ]+" $option) (first . | default list | join " " | print " ") -1 }}
{{- $value = regexReplaceAll $option . "" }}
{{- end }}
{{- $value -}}
{{- end }}

{{/* memoryLimit for magpied, which would read Kubernetes' 1400M as MiB. */}}
{{- define "magpie.memoryLimit" -}}
{{- if regexMatch "^(auto|[0-9]+([mgtK]|[KMGT]i))$" .Values.memoryLimit }}
{{- .Values.memoryLimit }}
{{- else }}
{{- include "magpie.mebibytes" .Values.memoryLimit }}m
{{- end }}
{{- end }}

{{/* MiB for the items of a container; for "auto", the most that it takes. */}}
{{- define "magpie.itemsOf" -}}
{{- $size := list .args .env "memory_limit" | include "magpie.setting" | default "auto" -}}
{{- if eq $size "auto" }}
{{- div (((.resources).limits).memory | default 0 | include "magpie.mebibytes" | mul 3) 4 }}
{{- else }}
{{- list $size "m" | include "magpie.settingMebibytes" }}
{{- end }}
{{- end }}

{{/* A time as magpied reads it, in seconds and rounded up. */}}
{{- define "magpie.seconds" -}}
{{- $factor := get (dict "us" 1e-6 "ms" 1e-3 "m" 60 "h" 3600 "d" 86400) (regexFind "[a-z]+$" .) | default 1 -}}
{{- regexFind "^[0-9.]+" . | mulf $factor | ceil | int -}}
{{- end }}

{{/*
The sizes of a pod, as JSON:
  items        MiB of memory for items
  process      MiB that magpied may need with them; 0 if it fits them to the limit itself
  volume       MiB that the data directory may need
  flash        MiB of the file on the volume for flash, or 0
  fullDrain    seconds of drain_timeout in which a full pod hands over all items
  drain, grace seconds of drain_timeout and of the grace period
  successor    seconds that a stopping pod waits for its successor, or 0
  stop         seconds that a stop may take
*/}}
{{- define "magpie.sizes" -}}
{{- $args := include "magpie.args" . | fromJsonArray -}}
{{- $env := prepend (.Values.extraEnvVars | default list) (dict "name" "MAGPIE_MEMORY_LIMIT" "value" (include "magpie.memoryLimit" .)) -}}
{{- $items := dict "args" $args "env" $env "resources" .Values.resources | include "magpie.itemsOf" | int -}}
{{- $flash := 0 -}}
{{- if (.Values.flash).enabled }}
{{- $flash = div ((list . $items | include "magpie.flashClaim" | fromJson).size | include "magpie.mebibytes" | mul 9) 10 }}
{{- end }}

{{- /* Tables, code and buffers, as in src/settings/settings_memory.c.  In 80ths of a MiB. */ -}}
{{- $value := list $args $env "item_size_max|max_item_size" | include "magpie.setting" | default "1m" -}}
{{- $buffers := mul 10 $items | add 1920 | min 5120 | max (list $value "" | include "magpie.settingMebibytes" | mul 160) -}}
{{- if .Values.persistence.enabled }}{{ $buffers = div (mul 3 $buffers) 2 }}{{ end }}
{{- if $flash }}{{ $buffers = div (mul 5 $items | add 7) 8 | add $buffers 640 }}{{ end }}
{{- $process := div (mul 88 $items | add 1280 $buffers 79) 80 -}}
{{- if list $args $env "memory_limit" | include "magpie.setting" | default "auto" | eq "auto" }}{{ $process = 0 }}{{ end }}

{{- /* Items are sent uncompressed, at up to 7 times their size.  resync_rate=auto aims at 600 s. */ -}}
{{- $rate := list $args $env "resync_rate|copy_rate" | include "magpie.setting" | trimPrefix "auto" -}}
{{- $longest := or $rate (include "magpie.isBefore040" .) | empty | ternary 600 86400 -}}
{{- $rate = list ($rate | default "64m") "" | include "magpie.settingMebibytes" | max 1 -}}
{{- $fullDrain := divf (mul 7 $items | add $flash | mul 2) $rate | ceil | max 60 | min $longest -}}

{{- /* A stop takes 5 s, the wait for a successor, twice drain_timeout, and 10 s; flash adds 20 s. */ -}}
{{- $grace := int .Values.terminationGracePeriodSeconds -}}
{{- $successor := 0 -}}
{{- if and (include "magpie.isDeployment" .) (not (.Values.lifecycleHooks).preStop) }}
{{- $successor = div $grace 3 | default 86400 | min (div $fullDrain 2 | add 120) }}
{{- end }}
{{- $rest := $flash | empty | ternary 15 35 | add $successor -}}
{{- $drain := $fullDrain -}}
{{- if $grace }}{{ $drain = div (sub $grace $rest) 2 | max 1 | min $fullDrain }}{{ end }}
{{- with list $args $env "drain_timeout" | include "magpie.setting" | trimPrefix "auto" }}{{ $drain = include "magpie.seconds" . | int }}{{ end }}
{{- $grace = $grace | default (mul 2 $drain | add $rest) -}}

{{- dict "items" $items "process" $process "volume" (mul 4 $items | add 200) "flash" $flash "fullDrain" $fullDrain "drain" $drain "grace" $grace "successor" $successor "stop" (mul 2 $drain | add $rest) | toJson -}}
{{- end }}

{{/* The spec of a volumeClaimTemplate of the existing StatefulSet, as JSON.  Takes the context and its name. */}}
{{- define "magpie.existingClaim" -}}
{{- $spec := dict -}}
{{- range ((first . | include "magpie.existing" | fromJson).spec).volumeClaimTemplates }}
{{- if eq .metadata.name (last $) }}{{ $spec = .spec }}{{ end }}
{{- end }}
{{- toJson $spec -}}
{{- end }}

{{/*
The size and storageClassName of a pod's volume, as JSON.  Kubernetes cannot change those of an
existing StatefulSet, so they stay.  Takes the context, the volume's name, its values and its default
size in GiB.
*/}}
{{- define "magpie.claim" -}}
{{- $top := first . -}}
{{- $values := index . 2 -}}
{{- $class := coalesce $values.storageClass ($top.Values.global).storageClass ($top.Values.global).defaultStorageClass -}}
{{- $volume := dict "size" ($values.size | default (last . | printf "%dGi")) -}}
{{- with $class }}{{ $_ := set $volume "storageClassName" (eq . "-" | ternary "" .) }}{{ end }}
{{- with list $top (index . 1) | include "magpie.existingClaim" | fromJson }}
{{- $volume = set (pick . "storageClassName") "size" .resources.requests.storage }}
{{- end }}
{{- toJson $volume -}}
{{- end }}

{{/* The claim for the data directory.  5Gi is the least, as it was the default of version 0.2.0. */}}
{{- define "magpie.volume" -}}
{{- $needed := (include "magpie.sizes" . | fromJson).volume -}}
{{- list . "data" .Values.persistence (divf $needed 1024 | ceil | max 5) | include "magpie.claim" -}}
{{- end }}

{{/* The claim for flash.  Takes the context and the MiB for items. */}}
{{- define "magpie.flashClaim" -}}
{{- list (first .) "flash" (first .).Values.flash (divf (mul 10 (last .)) 1024 | ceil | max 1) | include "magpie.claim" -}}
{{- end }}
