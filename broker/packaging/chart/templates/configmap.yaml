apiVersion: v1
kind: ConfigMap
metadata: {{- include "ringlane.metadata" (list . "") | nindent 2 }}
data:
  server.properties: |
    {{- include "ringlane.server" . | nindent 4 }}
  client.properties: |
    {{- include "ringlane.client" . | nindent 4 }}
  {{- (.Files.Glob "files/*").AsConfig | nindent 2 }}
