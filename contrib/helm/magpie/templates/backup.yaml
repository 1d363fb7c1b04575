{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $name := include "magpie.name" . }}
{{- $files := include "magpie.clientFiles" . }}
{{- $ctl := print "magpiectl -s " $name ":" (include "magpie.port" .) (include "magpie.ctlOptions" .) }}
{{- $own := dict "Values" .Values "Release" .Release "app" (print $name "-client") }}
{{- range $verb := list "backup" "restore" }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- /* The name of a CronJob has at most 52 characters. */}}
  name: {{ trunc 44 $name }}-{{ $verb }}
  {{- include "magpie.metadata" (list $) | nindent 2 }}
spec:
  {{- if eq $verb "backup" }}
  schedule: {{ $backup.schedule | default "30 3 * * *" | quote }}
  {{- else }}
  # Never runs by itself.  It is the template for "kubectl create job --from".
  suspend: true
  schedule: "0 0 31 2 *"
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          {{- include "magpie.metadata" (list $own) | nindent 10 }}
        spec:
          {{- include "magpie.pod" $ | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: {{ $verb }}
              {{- include "magpie.image" $ | nindent 14 }}
              workingDir: /backup
              command:
                - sh
                - -ec
                - |
                  mkdir -p {{ $name }}
                  cd {{ $name }}
                  export TMPDIR=$PWD
                  {{- if eq $verb "backup" }}
                  rm -f unfinished*
                  {{ $ctl }} backup unfinished "$@"
                  mv unfinished "`date -u +%Y%m%dT%H%M%SZ`.backup"
                  ls -r *Z.backup | sed 1,{{ $backup.keep | default 7 }}d | xargs rm -f
                  ls *.backup
                  {{- else }}
                  {{ $ctl }} restore "{{ $backup.restoreFile | default "`ls *Z.backup | tail -n 1`" }}" "$@"
                  {{- end }}
                - {{ $verb }}
              args: {{ dict "Values" $backup | include "magpie.args" }}
              resources:
                {{- $backup.resources | default (dict "requests" (dict "cpu" "100m") "limits" (dict "memory" "256Mi")) | toYaml | nindent 16 }}
              {{- include "magpie.unlessDisabled" (list "securityContext" $.Values.containerSecurityContext) | nindent 14 }}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                {{- if $files }}
                - {name: secrets, mountPath: /etc/magpie, readOnly: true}
                {{- end }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ required "backup.enabled needs backup.existingClaim" $backup.existingClaim | quote }}
            {{- with $files }}
            - name: secrets
              projected:
                sources:
                  {{- indent 18 . }}
            {{- end }}
{{- end }}
{{- end }}
