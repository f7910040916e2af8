{{- if .Values.iceberg.config }}
{{- $name := print (include "ringlane.name" .) "-iceberg" }}
{{- $files := include "ringlane.icebergFiles" . }}
{{- $selector := dict "app.kubernetes.io/name" "ringlane-iceberg" "app.kubernetes.io/instance" .Release.Name -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ringlane.metadata" (list . "-iceberg") | nindent 2 }}
data: {{- $files | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "ringlane.metadata" (list . "-iceberg") | nindent 2 }}
spec:
  replicas: {{ .Values.iceberg.replicas }}
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ toJson $selector }}
      annotations:
        checksum/config: {{ sha256sum $files }}
    spec:
      {{- include "ringlane.pod" . | nindent 6 }}
      {{- with .Values.iceberg.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: iceberg
          {{- include "ringlane.container" . | nindent 10 }}
          command: [ringlane-iceberg, run, --config, /etc/ringlane/tables.properties]
          envFrom: {{ toJson .Values.iceberg.envFrom }}
          resources: {{ toJson .Values.iceberg.resources }}
          ports:
            - {name: metrics, containerPort: 9404}
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            timeoutSeconds: 10
            failureThreshold: 6
          volumeMounts:
            {{- include "ringlane.mounts" . | nindent 12 }}
      volumes:
        {{- include "ringlane.volumes" (list . $name $files false) | nindent 8 }}
{{- end }}
