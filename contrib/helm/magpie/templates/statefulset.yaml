{{- if not (include "magpie.isDeployment" .) }}
{{- include "magpie.validate" . }}
{{- $name := include "magpie.name" . }}
{{- $sizes := include "magpie.sizes" . | fromJson }}
{{- $claimsFlash := and $sizes.flash (not (.Values.flash).emptyDir) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicaCount }}
  # The nodes look for each other before they are ready.
  podManagementPolicy: Parallel
  {{- include "magpie.given" (list .Values "minReadySeconds" "revisionHistoryLimit" "persistentVolumeClaimRetentionPolicy") | indent 2 }}
  {{- with .Values.updateStrategy }}
  {{- if eq (toString .type) "OnDelete" }}
  # In "kubectl apply", the null removes a default that OnDelete forbids.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy:
    type: RollingUpdate
    {{- include "magpie.given" (list . "rollingUpdate") | indent 4 }}
  {{- end }}
  {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    {{- include "magpie.node" . | nindent 4 }}
  {{- if or .Values.persistence.enabled $claimsFlash }}
  # Immutable, and therefore without commonLabels.
  volumeClaimTemplates:
    {{- if .Values.persistence.enabled }}
    {{- $volume := include "magpie.volume" . | fromJson }}
    - metadata:
        name: data
        {{- include "magpie.given" (list .Values.persistence "labels" "annotations") | indent 8 }}
      spec:
        accessModes: {{ .Values.persistence.accessModes | default (list "ReadWriteOnce") | toJson }}
        {{- include "magpie.given" (list .Values.persistence "selector") | indent 8 }}
        {{- if hasKey $volume "storageClassName" }}
        storageClassName: {{ quote $volume.storageClassName }}
        {{- end }}
        resources:
          requests: {storage: {{ $volume.size }}}
    {{- end }}
    {{- if $claimsFlash }}
    {{- $volume := list . (int $sizes.items) | include "magpie.flashClaim" | fromJson }}
    - metadata:
        name: flash
      spec:
        accessModes: [ReadWriteOnce]
        {{- if hasKey $volume "storageClassName" }}
        storageClassName: {{ quote $volume.storageClassName }}
        {{- end }}
        resources:
          requests: {storage: {{ $volume.size }}}
    {{- end }}
  {{- end }}
{{- end }}
