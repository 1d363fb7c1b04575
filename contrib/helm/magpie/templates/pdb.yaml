{{- if .Values.pdb.create -}}
# A key is stored on at most two pods, so only one may be missing.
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
