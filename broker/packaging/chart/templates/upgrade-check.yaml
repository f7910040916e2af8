{{- if .Values.upgrade.check }}
{{- $files := include "ringlane.jobFiles" . }}
{{- /* The release's own ConfigMap still has the old settings, or does not exist yet. */ -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ringlane.metadata" (list . "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data: {{- $files | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "ringlane.metadata" (list . "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata: {{- include "ringlane.jobPodMetadata" (list . "check") | nindent 6 }}
    spec:
      {{- include "ringlane.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "ringlane.jobContainer" (list . "check") | indent 10 | trim }}
            - {name: POD_DOMAIN, value: {{ include "ringlane.domain" . }}}
            - {name: VOTER_COUNT, value: {{ quote .Values.voters }}}
            {{- if .Values.external.enabled }}
            - {name: EXTERNAL_HOST, value: {{ .Values.external.host | default "localhost" | quote }}}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          volumeMounts:
            {{- include "ringlane.mounts" . | nindent 12 }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        {{- include "ringlane.volumes" (list . (print (include "ringlane.name" .) "-check") $files true) | nindent 8 }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
