{{- if .Values.pdb.create -}}
# A key is stored on at most two pods, so only one may be missing.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "magpie.name" . }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  {{- /* 0 is a value, so "default" does not serve. */}}
  {{- $least := regexFind "^[0-9]+%?" (toString .Values.pdb.minAvailable) }}
  {{- $most := regexFind "^[0-9]+%?" (toString .Values.pdb.maxUnavailable) | default "1" }}
  {{- if not $least }}
  maxUnavailable: {{ $most }}
  {{- else if eq $most "1" }}
  minAvailable: {{ $least }}
  {{- else }}
  {{- fail "set only one of pdb.minAvailable and pdb.maxUnavailable" }}
  {{- end }}
  selector:
    matchLabels: {app: {{ include "magpie.name" . }}}
{{- end }}
