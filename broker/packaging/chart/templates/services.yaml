apiVersion: v1
kind: Service
metadata: {{- include "ringlane.metadata" (list . "") | nindent 2 }}
spec:
  selector: {{- include "ringlane.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092}
    {{- with .Values.extraPorts }}{{ toYaml . | nindent 4 }}{{ end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ringlane.metadata" (list . "-pods") | nindent 2 }}
spec:
  clusterIP: None
  # Brokers must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector: {{- include "ringlane.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092}
    - {name: controller, port: 9093}
    - {name: internal, port: 9094}
    - {name: metrics, port: 9404}
