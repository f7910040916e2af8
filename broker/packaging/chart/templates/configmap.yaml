{{- $name := include "ringlane.name" . }}
{{- $current := include "ringlane.brokerFilesName" . -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ringlane.metadata" (list . "") | nindent 2 }}
data: {{- include "ringlane.jobFiles" . | nindent 2 }}
---
{{- /* Each revision has its own, so a pod keeps its settings until it is replaced. */}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ringlane.metadata" (list . (trimPrefix $name $current)) | nindent 2 }}
  annotations: {argocd.argoproj.io/sync-options: PruneLast=true}
data: {{- include "ringlane.brokerFiles" . | nindent 2 }}

{{- /* Helm would delete the ConfigMaps of pods that the roll has yet to reach. */}}
{{- $used := list }}
{{- range until (int .Values.replicas) }}
  {{- range lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) | dig "spec" "volumes" list }}
    {{- if eq .name "config" }}{{ $used = append $used .configMap.name }}{{ end }}
  {{- end }}
{{- end }}
{{- range $old := without (uniq $used) $name $current }}
{{- with lookup "v1" "ConfigMap" $.Release.Namespace $old }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "ringlane.metadata" (list $ (trimPrefix $name $old)) | nindent 2 }}
data: {{ toJson .data }}
{{- end }}
{{- end }}
