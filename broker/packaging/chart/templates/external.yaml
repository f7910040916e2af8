{{- $external := .Values.external }}
{{- if $external.enabled }}
{{- range $id := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata: {{- include "ringlane.metadata" (list $ (printf "-%d-external" $id)) | nindent 2 }}
  annotations: {{ toJson $external.annotations | replace "{id}" (toString $id) }}
spec:
  type: {{ $external.type }}
  # A broker may lead partitions before all of its replicas have caught up.
  publishNotReadyAddresses: true
  # Local preserves the client's address, but works only on the node that runs the pod.
  externalTrafficPolicy: {{ if and (eq $external.type "NodePort") $external.host }}Cluster{{ else }}Local{{ end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ include "ringlane.name" $ }}-{{ $id }}
  ports:
    - name: external
      port: 9095
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
{{- end }}
