{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "ringlane.metadata" (list . "") | nindent 2 }}
    {{- with .Values.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [ringlane, ringlane-iceberg]}
  podMetricsEndpoints:
    - port: metrics
{{- with include "ringlane.metricsUser" . }}
      basicAuth:
        username: {name: {{ . }}, key: username}
        password: {name: {{ . }}, key: password}
---
{{- /* Argo CD cannot look the password up. The Job that applies the users then sets each new one. */}}
{{- $old := lookup "v1" "Secret" $.Release.Namespace . | dig "data" "password" "" }}
apiVersion: v1
kind: Secret
metadata: {{- include "ringlane.metadata" (list $ "-metrics") | nindent 2 }}
data:
  username: {{ b64enc . }}
  password: {{ $old | default (randAlphaNum 32 | b64enc) }}
{{- end }}
{{- end }}
