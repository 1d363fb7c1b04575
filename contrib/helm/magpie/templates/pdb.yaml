{{- if .Values.pdb.create -}}
# Each key is stored on two pods, so only one may be missing.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "magpie.name" . }}
  labels:
    {{- include "magpie.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.pdb.maxUnavailable }}
  selector:
    matchLabels: {app: {{ include "magpie.name" . }}}
{{- end }}
