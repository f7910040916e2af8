{{- if .Values.upgrade.check }}
apiVersion: batch/v1
kind: Job
metadata: {{- include "ringlane.metadata" (list . "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      # Not the brokers' labels, which the Services and the disruption budget select.
      labels: {app.kubernetes.io/name: ringlane-check}
    spec:
      {{- include "ringlane.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: check
          {{- include "ringlane.container" . | nindent 10 }}
          command: [ringlane, cluster, status, --check]
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          env: {{- include "ringlane.profileEnv" . | nindent 12 }}
          volumeMounts: {{- include "ringlane.mounts" . | nindent 12 }}
      volumes: {{- include "ringlane.volumes" . | nindent 8 }}
{{- end }}
