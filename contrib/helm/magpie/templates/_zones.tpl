{{/* Tells each pod the zone of its machine. */}}

{{/* Where a pod finds its zone: label, api, or nothing.  Kubernetes labels pods since 1.35. */}}
{{- define "magpie.zoneSource" -}}
{{- $source := (.Values.zones).source | default "auto" }}
{{- if or (eq $source "none") (include "magpie.isOldImage" .) }}
{{- else if ne $source "auto" }}
{{- $source }}
{{- else }}
{{- semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version | ternary "label" "api" }}
{{- end }}
{{- end }}

{{/* Rows of "env", for with-zone and find-zone. */}}
{{- define "magpie.zoneEnv" -}}
{{- with include "magpie.zoneSource" . }}
- name: POD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- if eq . "api" }}
- {name: ZONE_FILE, value: /run/magpie-zone/zone}
{{- end }}
{{- end }}
{{- end }}

{{/*
A row of "initContainers".  Takes the context, a Service that selects the pod, and the resources of
magpied.  With these, the pod reserves no more, and keeps its class of service.
*/}}
{{- define "magpie.zoneContainer" -}}
{{- $top := first . }}
{{- if eq (include "magpie.zoneSource" $top) "api" }}
- name: find-zone
  {{- include "magpie.image" $top | nindent 2 }}
  command: [find-zone, /run/magpie-account, {{ index . 1 }}, $(MACHINE)]
  env:
    - name: MACHINE
      valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
    {{- include "magpie.zoneEnv" $top | indent 4 }}
  resources:
    {{- last . | toYaml | nindent 4 }}
  {{- include "magpie.unlessDisabled" (list "securityContext" $top.Values.containerSecurityContext) | nindent 2 }}
  volumeMounts:
    - {name: magpie-zone, mountPath: /run/magpie-zone}
    - {name: magpie-account, mountPath: /run/magpie-account, readOnly: true}
{{- end }}
{{- end }}

{{- define "magpie.zoneVolumes" -}}
{{- if eq (include "magpie.zoneSource" .) "api" }}
- name: magpie-zone
  emptyDir: {medium: Memory}
# Only find-zone mounts this token.
- name: magpie-account
  {{- include "magpie.token" 600 | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The affinity of the nodes, as JSON.  Zones are kept apart by a preference.  A spread constraint would
also stop the spreading over machines in a cluster without zones, because the scheduler ignores
machines that lack the label of any constraint.
*/}}
{{- define "magpie.affinity" -}}
{{- $selector := dict "matchLabels" (dict "app" (include "magpie.name" .)) }}
{{- $machine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $selector }}
{{- if include "magpie.isDeployment" . }}
{{- /* The pods that a rollout is about to stop must not repel the new ones. */}}
{{- if semverCompare ">=1.31.0-0" .Capabilities.KubeVersion.Version }}
{{- range list $machine $zone }}{{ $_ := list "pod-template-hash" | set . "matchLabelKeys" }}{{ end }}
{{- else }}
{{- $zone = dict }}
{{- end }}
{{- end }}
{{- $apart := dict }}
{{- $rather := list }}
{{- if eq (toString .Values.podAntiAffinityPreset) "hard" }}
{{- $_ := list $machine | set $apart "requiredDuringSchedulingIgnoredDuringExecution" }}
{{- else if .Values.podAntiAffinityPreset }}
{{- $rather = dict "weight" 1 "podAffinityTerm" $machine | append $rather }}
{{- end }}
{{- if and $zone (not .Values.topologySpreadConstraints) }}
{{- $rather = dict "weight" 100 "podAffinityTerm" $zone | append $rather }}
{{- end }}
{{- with $rather }}{{ $_ := set $apart "preferredDuringSchedulingIgnoredDuringExecution" . }}{{ end }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- with $apart }}{{ $affinity = dict "podAntiAffinity" . | merge $affinity }}{{ end }}
{{- toJson $affinity -}}
{{- end }}

{{/* What makes a Service prefer the client's zone, as JSON with "spec" and "annotations". */}}
{{- define "magpie.preferZone" -}}
{{- $version := .Capabilities.KubeVersion.Version }}
{{- if semverCompare ">=1.35.0-0" $version -}}
{"spec": {"trafficDistribution": "PreferSameZone"}}
{{- else if semverCompare ">=1.31.0-0" $version -}}
{"spec": {"trafficDistribution": "PreferClose"}}
{{- else if semverCompare ">=1.27.0-0" $version -}}
{"annotations": {"service.kubernetes.io/topology-mode": "Auto"}}
{{- else -}}
{"annotations": {"service.kubernetes.io/topology-aware-hints": "auto"}}
{{- end }}
{{- end }}

{{/* The same for the client's machine.  Before Kubernetes 1.34, its zone is the closest choice. */}}
{{- define "magpie.preferMachine" -}}
{{- if .Values.gateway.localOnly -}}
{"spec": {"internalTrafficPolicy": "Local"}}
{{- else if semverCompare ">=1.34.0-0" .Capabilities.KubeVersion.Version -}}
{"spec": {"trafficDistribution": "PreferSameNode"}}
{{- else }}
{{- include "magpie.preferZone" . }}
{{- end }}
{{- end }}
