{{- /* The rules for find-zone and wait-for-successor, by the suffix of their Role. */}}
{{- $rules := dict }}
{{- if eq (include "magpie.zoneSource" .) "api" }}
{{- $_ := set $rules "zone" "{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}" }}
{{- end }}
{{- if (include "magpie.sizes" . | fromJson).successor }}
{{- $_ := include "magpie.name" . | printf "{apiGroups: [apps], resources: [deployments], resourceNames: [%q], verbs: [get]}" | set $rules "successor" }}
{{- end }}
{{- range $suffix, $rule := $rules }}
{{- $name := print (include "magpie.name" $) "-" $suffix }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
rules:
  - {{ $rule }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "magpie.serviceAccount" $ | default "default" | quote }}}
{{- end }}
