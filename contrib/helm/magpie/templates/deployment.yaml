{{- if include "magpie.isDeployment" . }}
{{- include "magpie.validate" . }}
{{- $name := include "magpie.name" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  {{- include "magpie.given" (list .Values "minReadySeconds" "revisionHistoryLimit") | indent 2 }}
  # A new pod has its copies before an old one stops.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  # Kubernetes' default, plus the time for those copies.
  progressDeadlineSeconds: {{ (include "magpie.sizes" . | fromJson).fullDrain | mul 2 | add 600 .Values.minReadySeconds }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    {{- include "magpie.node" . | nindent 4 }}
{{- end }}
