{{- if or .Values.topics .Values.users }}
{{- $secrets := list }}
{{- range $name, $user := .Values.users }}
  {{- if eq (dig "authentication" "type" "" $user) "scram-sha-512" }}
    {{- $secrets = dig "authentication" "password" "valueFrom" "secretKeyRef" "name" $name $user | append $secrets }}
  {{- end }}
{{- end }}
{{- $secrets = uniq $secrets -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "ringlane.metadata" (list . "-apply") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 3
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringlane-apply}
    spec:
      {{- include "ringlane.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "ringlane.jobContainer" (list . "apply") | indent 10 | trim }}
          args: [{{ range .Values.prune }}{{ print "--prune=" . | quote }},{{ end }}]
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
