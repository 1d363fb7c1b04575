{{- $name := include "magpie.name" . }}
{{- $files := include "magpie.clientFiles" . -}}
# "helm test": all pods are one cluster in sync, and the Service stores and returns a value.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  {{- /* A pod that has failed stays, for its log. */}}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- $own := dict "Values" .Values "Release" .Release "app" (print $name "-client") }}
  {{- include "magpie.metadata" (list $own dict $hook) | nindent 2 }}
spec:
  {{- include "magpie.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: test
      {{- include "magpie.image" . | nindent 6 }}
      command:
        - sh
        - -ec
        - |
          ctl() { magpiectl -s {{ $name }}:{{ include "magpie.port" . }}{{ include "magpie.ctlOptions" . }} "$@"; }
          ctl nodes
          # The old pods of a Deployment still drain when its rollout is complete.
          end=$((`date +%s` + 120))
          until ctl sync-status | grep '^in sync.* {{ .Values.replicaCount }} node'; do
            test `date +%s` -lt $end || { ctl sync-status; exit 1; }
            sleep 2
          done
          ctl set helm-test "$HOSTNAME" --ttl 60
          test "`ctl get helm-test`" = "$HOSTNAME"
          {{- if (.Values.gateway).enabled }}
          test "`magpiectl -s {{ $name }}-gateway:{{ include "magpie.port" . }}{{ include "magpie.ctlOptions" . }} get helm-test`" = "$HOSTNAME"
          {{- end }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 32Mi}
      {{- include "magpie.unlessDisabled" (list "securityContext" .Values.containerSecurityContext) | nindent 6 }}
  {{- if $files }}
      volumeMounts:
        - {name: secrets, mountPath: /etc/magpie, readOnly: true}
  volumes:
    - name: secrets
      projected:
        sources:
          {{- $files | indent 10 }}
  {{- end }}
