{{/* Short enough for the suffixes of pods, revisions and Services. */}}
{{- define "ringlane.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-ringlane") (contains "ringlane" .Release.Name) -}}
{{- $name | replace "." "-" | trunc 48 | trimSuffix "-" -}}
{{- end }}

{{- define "ringlane.domain" -}}
{{ include "ringlane.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Also in fields that cannot change, so without versions. */}}
{{- define "ringlane.selector" -}}
app.kubernetes.io/name: ringlane
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringlane.labels" -}}
{{ include "ringlane.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: ringlane-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Takes the root and a suffix for the name. */}}
{{- define "ringlane.metadata" -}}
name: {{ include "ringlane.name" (first .) }}{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "ringlane.labels" (first .) | nindent 2 }}
{{- end }}

{{- define "ringlane.protocol" -}}
{{ if .Values.auth.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* Helm reads numbers as floats, and would print a large one as 1e+09. */}}
{{- define "ringlane.scalar" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- define "ringlane.container" -}}
{{- $repository := required "set image.repository to where you pushed the image" .Values.image.repository -}}
image: "{{ $repository }}:{{ include "ringlane.scalar" (.Values.image.tag | default .Chart.AppVersion) }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "ringlane.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{/* Makes `ringlane` in a pod connect to this cluster. */}}
{{- define "ringlane.profileEnv" -}}
- {name: XDG_CONFIG_HOME, value: /etc}
- {name: RINGLANE_PROFILE, value: cluster}
{{- end }}

{{- define "ringlane.mounts" -}}
- {name: config, mountPath: /etc/ringlane, readOnly: true}
{{- range $name := list "tls" "auth" }}
{{- if (get $.Values $name).secretName }}
- {name: {{ $name }}, mountPath: /run/{{ $name }}, readOnly: true}
{{- end }}
{{- end }}
{{- end }}

{{- define "ringlane.volumes" -}}
- name: config
  configMap:
    name: {{ include "ringlane.name" . }}
    items:
      - {key: client.properties, path: profiles/cluster.properties}
      {{- range list "server.properties" "start.sh" "rack.sh" "pre-stop.sh" }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
{{- range $name := list "tls" "auth" }}
{{- with (get $.Values $name).secretName }}
- name: {{ $name }}
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- end }}
{{- end }}
