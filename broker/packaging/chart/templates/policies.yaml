apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "ringlane.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "ringlane.selector" . | nindent 6 }}
{{- if .Values.networkPolicy }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "ringlane.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "ringlane.selector" . | nindent 6 }}
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "ringlane.selector" . | nindent 14 }}
    - ports:
        - port: 9092
        - port: 9095
        - port: 9404
        {{- range .Values.extraPorts }}
        - port: {{ .port }}
        {{- end }}
{{- end }}
