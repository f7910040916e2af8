{{- $users := include "ringlane.users" . | fromJson }}
{{- if or .Values.topics $users }}
{{- $secrets := list }}
{{- range $name, $user := $users }}
  {{- if eq (dig "authentication" "type" "" $user) "scram-sha-512" }}
    {{- $secrets = dig "authentication" "password" "valueFrom" "secretKeyRef" "name" $name $user | append $secrets }}
  {{- end }}
{{- end }}
{{- $secrets = uniq $secrets }}
{{- /* Helm runs the hooks of the revision that it returns to, so a rollback needs its own. */}}
{{- range $job, $hooks := dict "apply" "post-install,post-upgrade" "rollback" "post-rollback" }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "ringlane.metadata" (list . (print "-" $job)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 3
  template:
    metadata: {{- include "ringlane.jobPodMetadata" (list . "apply") | nindent 6 }}
    spec:
      {{- include "ringlane.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "ringlane.jobContainer" (list . "apply") | indent 10 | trim }}
          {{- $args := eq $job "rollback" | ternary (list "--rollback") list }}
          {{- range .Values.prune }}{{ $args = print "--prune=" . | append $args }}{{ end }}
          {{- if and .Values.prune .Values.pruneUnmanaged }}
          {{- $args = append $args "--prune-unmanaged" }}
          {{- end }}
          args: {{ toJson $args }}
          volumeMounts:
            {{- include "ringlane.mounts" . | nindent 12 }}
            {{- range $index, $secret := $secrets }}
            - {name: password-{{ $index }}, mountPath: {{ print "/run/passwords/" $secret | quote }}, readOnly: true}
            {{- end }}
      volumes:
        {{- include "ringlane.volumes" (list . (include "ringlane.name" .) (include "ringlane.jobFiles" .) false) | nindent 8 }}
        {{- range $index, $secret := $secrets }}
        # Without it, an existing user keeps the password, and the log names what a new one lacks.
        - name: password-{{ $index }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440, optional: true}
        {{- end }}
{{- end }}
{{- end }}
{{- end }}
