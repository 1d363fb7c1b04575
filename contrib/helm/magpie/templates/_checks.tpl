{{/* Finds values that cannot work. */}}

{{/* Ends the rendering if the values cannot work. */}}
{{- define "magpie.validate" -}}
{{- $limit := ((.Values.resources).limits).memory -}}
{{- $items := (include "magpie.sizes" . | fromJson).items | int -}}
{{- if and (not $limit) (not $items) }}
{{- fail "set resources.limits.memory or memoryLimit: each pod would take 75 % of its machine" }}
{{- end }}
{{- if and $limit (lt (include "magpie.mebibytes" $limit | int) 8) }}
{{- fail (printf "resources.limits.memory=%v is less than 8Mi; mebibytes are written Mi" $limit) }}
{{- end }}
{{- if lt $items 2 }}
{{- fail "memoryLimit must be at least 2Mi" }}
{{- end }}
{{- if and $limit (ge $items (include "magpie.mebibytes" $limit | int)) }}
{{- fail (printf "memoryLimit (%dMi) must be below resources.limits.memory (%sMi)" $items (include "magpie.mebibytes" $limit)) }}
{{- end }}
{{- if and (or .Values.auth.password .Values.auth.existingSecret .Values.auth.existingPasswordSecret .Values.auth.tenantsSecret) (not .Values.auth.enabled) }}
{{- fail "a password or auth.tenantsSecret is given, but auth.enabled is false: the cache would be open" }}
{{- end }}
{{- if and (eq (toString .Values.architecture) "standalone") (gt (int .Values.replicaCount) 1) }}
{{- fail "architecture=standalone needs replicaCount=1" }}
{{- end }}
{{- with include "magpie.replicas" . }}
{{- /* In other charts, this is the number of pods. */}}
{{- if and $.Values.replicaCount (gt (int .) (int $.Values.replicaCount)) }}
{{- fail (printf "replicas=%s is the number of pods that store each key, and exceeds replicaCount, the number of all pods" .) }}
{{- end }}
{{- if list $.Values.extraArgs $.Values.extraEnvVars "replicas" | include "magpie.setting" | default . | ne . }}
{{- fail "extraArgs or extraEnvVars would override replicas: set it only once" }}
{{- end }}
{{- end }}
{{- if (.Values.gateway).enabled }}
{{- include "magpie.validateGateway" . }}
{{- end }}
{{- if or .Values.region (include "magpie.regions" .) }}
{{- include "magpie.validateRegions" . }}
{{- end }}
{{- if (.Values.flash).enabled }}
{{- include "magpie.validateFlash" . }}
{{- end }}
{{- if include "magpie.isDeployment" . }}
{{- include "magpie.validateDeployment" . }}
{{- end }}
{{- if and (.Values.backup).enabled (include "magpie.isOldImage" .) }}
{{- fail "backup.enabled needs an image that is newer than 0.2.0" }}
{{- end }}
{{- include "magpie.validateRunning" . }}
{{- if include "magpie.existing" . | fromJson }}
{{- if not (include "magpie.isDeployment" .) }}{{ include "magpie.validateChange" . }}{{ end }}
{{- else if and (not .Release.IsUpgrade) (ne (toString .Values.strict) "false") }}
{{- with include "magpie.problems" . | trim }}
{{- fail (print . "\nTo continue anyway, set strict=false.") }}
{{- end }}
{{- end }}
{{- end }}

{{/* Ends the rendering if the gateways cannot work. */}}
{{- define "magpie.validateGateway" -}}
{{- $gateway := include "magpie.gateway" . | fromJson }}
{{- $items := include "magpie.itemsOf" $gateway | int }}
{{- $limit := include "magpie.mebibytes" $gateway.resources.limits.memory | int }}
{{- if include "magpie.isOldImage" . }}
{{- fail "gateway.enabled needs an image that is newer than 0.2.0" }}
{{- end }}
{{- if or (lt $items 2) (gt $items (div (mul $limit 3) 4)) }}
{{- fail (printf "gateway.memoryLimit (%dMi) must be from 2Mi to 75 %% of gateway.resources.limits.memory (%dMi)" $items $limit) }}
{{- end }}
{{- end }}

{{/* Ends the rendering if the cluster cannot be a region. */}}
{{- define "magpie.validateRegions" -}}
{{- $travels := false }}
{{- range .Values.pools }}{{ $travels = or $travels (has (.).regions (list "writes" "deletes")) }}{{ end }}
{{- $others := include "magpie.regions" . }}
{{- if not .Values.region }}
{{- fail "regions needs region, the name of this cluster" }}
{{- else if toString .Values.image.tag | regexMatch "^v?0\\.[1-4]\\.0" }}
{{- fail "region needs an image that is newer than 0.4.0" }}
{{- else if and (eq (toString .Values.regionFlush) "false") (include "magpie.isBefore060" .) }}
{{- fail "regionFlush=false needs an image that is newer than 0.5.0" }}
{{- else if get (.Values.regions | default dict) .Values.region }}
{{- fail (printf "regions has this cluster's own name %s: list only the other regions" .Values.region) }}
{{- else if or (gt (splitList "," $others | len) 7) (gt (len $others) 1023) }}
{{- fail "regions takes at most seven other regions, in 1023 bytes" }}
{{- else if not .Values.regionSecret }}
{{- fail "region needs regionSecret, with the keys password, ca.crt, tls.crt and tls.key" }}
{{- else if not (include "magpie.hasKeys" .) }}
{{- fail "region needs a cluster key: set auth.enabled, tls.enabled or clusterKeys.existingSecret" }}
{{- else if and .Values.auth.enabled (prepend (.Values.auth.operators | default list) .Values.auth.username | has "region") }}
{{- fail "auth.username and auth.operators cannot name region, the login of the other regions" }}
{{- else if not $travels }}
{{- fail "region needs a pool with regions=writes or regions=deletes" }}
{{- end }}
{{- end }}

{{/* Ends the rendering if flash cannot work. */}}
{{- define "magpie.validateFlash" -}}
{{- $file := (include "magpie.sizes" . | fromJson).flash | int }}
{{- if include "magpie.isOldImage" . }}
{{- fail "flash.enabled needs an image that is newer than 0.2.0" }}
{{- end }}
{{- if or (lt $file 16) (gt $file 16777216) }}
{{- fail (printf "flash.size gives a file of %dMi, which must have from 16Mi to 16Ti" $file) }}
{{- end }}
{{- end }}

{{/* Ends the rendering if a Deployment cannot work. */}}
{{- define "magpie.validateDeployment" -}}
{{- if include "magpie.isBefore040" . }}
{{- fail "workload=Deployment needs an image that is newer than 0.3.0" }}
{{- end }}
{{- if or .Values.persistence.enabled (and (.Values.flash).enabled (not (.Values.flash).emptyDir)) }}
{{- fail "workload=Deployment has no claims: set workload=StatefulSet, or turn persistence off and use flash only with flash.emptyDir=true" }}
{{- end }}
{{- if or (.Values.updateStrategy).rollingUpdate (eq (toString (.Values.updateStrategy).type) "OnDelete") }}
{{- fail "updateStrategy needs workload=StatefulSet" }}
{{- end }}
{{- end }}

{{/* Ends the rendering if the running pods could not hand their items to the new ones. */}}
{{- define "magpie.validateRunning" -}}
{{- $name := include "magpie.name" . }}
{{- range $kind := list "StatefulSet" "Deployment" }}
{{- $old := lookup "apps/v1" $kind $.Release.Namespace $name }}
{{- /* The memcached that this release replaces may have the same name. */}}
{{- if and ($old.spec).replicas (toJson $old.spec | contains "MAGPIE_JOIN") }}
{{- $hadKeys := toJson $old.spec | contains "/run/magpie/cluster.keys" }}
{{- $addsOnlyKeys := not (or $hadKeys $.Values.auth.enabled $.Values.tls.enabled) }}
{{- $accepts := toJson $.Values.extraArgs | regexMatch "--cluster[-_]encrypt=accept" }}
{{- if and (ne $hadKeys (include "magpie.hasKeys" $ | empty | not)) (not (and $addsOnlyKeys $accepts)) }}
{{- fail "pods with and without auth or tls cannot form one cluster: upgrade to replicaCount=0 first, wait until the pods are gone, and repeat this upgrade with the former replicaCount.  That empties a cache without persistence; you can also install a second release.  To add only clusterKeys, put --cluster-encrypt=accept into extraArgs" }}
{{- end }}
{{- if and (ne $kind (include "magpie.workload" $)) (ne (dig "annotations" "helm.sh/resource-policy" "" $old.metadata) "keep") }}
{{- fail (printf "a change of workload would stop all pods at once: run \"kubectl -n %s annotate %s %s helm.sh/resource-policy=keep\", upgrade with --wait, and then delete that %s" $.Release.Namespace (lower $kind) $name $kind) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Ends the rendering if the existing StatefulSet cannot take the values. */}}
{{- define "magpie.validateChange" -}}
{{- $old := (include "magpie.existing" . | fromJson).spec -}}
{{- $recreate := printf "run \"kubectl -n %s delete statefulset %s --cascade=orphan\", which keeps the pods, and upgrade again" .Release.Namespace (include "magpie.name" .) }}
{{- if and (eq (toString (.Values.updateStrategy).type) "OnDelete") $old.updateStrategy.rollingUpdate }}
{{- fail (print "Helm cannot change the updateStrategy of a StatefulSet to OnDelete: " $recreate) }}
{{- end }}
{{- range $key, $name := dict "persistence" "data" "flash" "flash" }}
{{- $values := get $.Values $key | default dict }}
{{- $claim := list $ $name | include "magpie.existingClaim" | fromJson }}
{{- if ne (empty $claim) (or (not $values.enabled) (not (empty $values.emptyDir))) }}
{{- /* The controller stops at the first pod that lacks a claim, and never replaces it. */}}
{{- $then := empty $claim | ternary (printf " without --wait.  Then delete the pods in ascending order from %s-0, each when all are ready" (include "magpie.name" $)) "" }}
{{- fail (print $key (and $claim $values.enabled | empty | ternary ".enabled" ".emptyDir") " of a StatefulSet cannot change: " $recreate $then) }}
{{- end }}
{{- if $claim }}
{{- $size := $claim.resources.requests.storage }}
{{- if ne (include "magpie.mebibytes" $size) ($values.size | default $size | include "magpie.mebibytes") }}
{{- fail (printf "%s.size of a StatefulSet cannot change from %s: expand its claims, %s" $key $size $recreate) }}
{{- end }}
{{- with $values.storageClass }}
{{- if not (has (get $claim "storageClassName") (list . (trimPrefix "-" .))) }}
{{- fail (print $key ".storageClass of a StatefulSet cannot change: install a second release") }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.persistence.enabled }}
{{- $volume := include "magpie.volume" . | fromJson }}
{{- $has := include "magpie.mebibytes" $volume.size | int }}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $grows := gt (int $sizes.items) (first $old.template.spec.containers | include "magpie.itemsOf" | int) }}
{{- if and $grows (lt $has (int $sizes.volume)) (ne (toString .Values.strict) "false") }}
{{- fail (printf "volumes of %s are too small for this memory: expand the claims to %dMi, %s" $volume.size (int $sizes.volume) $recreate) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Prints a line for each problem with which the pods still start.  An installation is refused for it.
An upgrade only warns, because the release may always have had it.
*/}}
{{- define "magpie.problems" -}}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $items := int $sizes.items }}
{{- $limit := ((.Values.resources).limits).memory | default 0 | include "magpie.mebibytes" | int }}
{{- if gt $items (div (mul $limit 3) 4) }}
{{ include "magpie.memoryProblem" . }}
{{- end }}
{{- if .Values.persistence.enabled }}
{{- $size := (include "magpie.volume" . | fromJson).size }}
{{- if lt (include "magpie.mebibytes" $size | int) (int $sizes.volume) }}
Volumes of {{ $size }} overflow with {{ $items }}Mi of items: persistence.size must be at least {{ int $sizes.volume }}Mi.
{{- end }}
{{- end }}
{{- $stop := int $sizes.stop }}
{{- if lt (int $sizes.grace) $stop }}
A pod would be killed while it stops: terminationGracePeriodSeconds must be at least {{ $stop }}.
{{- end }}
{{- if eq (toString .Values.enabled) "false" }}
enabled=false has no effect, unless a parent chart names it as the condition of this chart.
{{- end }}
{{- end }}

{{/* Prints a line if magpied would warn that its memory limit leaves too little room. */}}
{{- define "magpie.memoryProblem" -}}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $limit := ((.Values.resources).limits).memory | default 0 | include "magpie.mebibytes" | int }}
{{- $auto := div (sub $limit 100 | mul 10) 11 | max (div $limit 4) | min (div (mul $limit 3) 4) | max 2 }}
{{- if and $limit (lt $limit (int $sizes.process)) (gt (int $sizes.items) $auto) -}}
A pod with {{ int $sizes.items }}Mi of items can be killed when it is full: raise resources.limits.memory to {{ int $sizes.process }}Mi, or lower memoryLimit.
{{- end }}
{{- end }}

{{/* Prints a line for each problem, and for each doubtful value with which a release works. */}}
{{- define "magpie.warnings" -}}
{{ include "magpie.memoryProblem" . }}
{{ include "magpie.problems" . }}
{{- if and (include "magpie.isDeployment" .) (eq (toString .Values.podAntiAffinityPreset) "hard") (semverCompare "<1.31.0-0" .Capabilities.KubeVersion.Version) }}
Before Kubernetes 1.31, a rollout with podAntiAffinityPreset=hard waits until there is one more machine than pods.
{{- end }}
{{- if and (include "magpie.hasKeys" .) (list .Values.extraArgs .Values.extraEnvVars "cluster_encrypt" | include "magpie.setting" | eq "accept") }}
With cluster_encrypt=accept, pods start without encryption.  After the rollout, run "magpiectl config set cluster_encrypt=require --all" in a pod, and upgrade without that setting.
{{- end }}
{{- if and .Values.tls.existingSecret (not .Values.tls.enabled) }}
tls.existingSecret has no effect, because tls.enabled is false.
{{- end }}
{{- if and .Values.networkPolicy.from (not .Values.networkPolicy.enabled) }}
networkPolicy.from has no effect, because networkPolicy.enabled is false.
{{- end }}
{{- if and (.Values.networkPolicy).regions (not .Values.networkPolicy.enabled) }}
networkPolicy.regions has no effect, because networkPolicy.enabled is false.
{{- end }}
{{- range $key := list "commonLabels" "podLabels" }}
{{- if ne (get (get $.Values $key | default dict) "app" | default (include "magpie.name" $)) (include "magpie.name" $) }}
{{ $key }}.app has no effect, because the chart selects its pods by that label.
{{- end }}
{{- end }}
{{- end }}
