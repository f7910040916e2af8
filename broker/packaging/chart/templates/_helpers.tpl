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

{{/* The values `users` as JSON. With logins, the PodMonitor has one too, named after its Secret. */}}
{{- define "ringlane.users" -}}
{{- $users := .Values.users | default dict | deepCopy }}
{{- with include "ringlane.metricsUser" . }}
{{- $_ := dict "authentication" (dict "type" "scram-sha-512") | set $users . }}
{{- end }}
{{- toJson $users }}
{{- end }}

{{- define "ringlane.metricsUser" -}}
{{ if and .Values.podMonitor.enabled .Values.auth.secretName }}{{ include "ringlane.name" . }}-metrics{{ end }}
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

{{/* Takes the root, the name and the data of a ConfigMap, and whether the Secrets may be absent. */}}
{{- define "ringlane.volumes" -}}
{{- $root := first . -}}
- name: config
  configMap:
    name: {{ index . 1 }}
    items:
      {{- range index . 2 | fromYaml | keys | sortAlpha }}
      - {key: {{ . }}, path: {{ eq . "client.properties" | ternary "profiles/cluster.properties" . }}}
      {{- end }}
{{- range $name := list "tls" "auth" }}
{{- with (get $root.Values $name).secretName }}
- name: {{ $name }}
  secret: {secretName: {{ quote . }}, defaultMode: 0440{{ if last $ }}, optional: true{{ end }}}
{{- end }}
{{- end }}
{{- end }}

{{- define "ringlane.apiVolume" -}}
- name: api
  projected:
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt}
{{- end }}

{{/* The names of a broker's volume claims, separated by spaces. */}}
{{- define "ringlane.claims" -}}
data{{ range untilStep 1 (int (.Values.storage.volumes | default 1)) 1 }} data-{{ . }}{{ end }}
{{- end }}

{{/* `cluster restart` never stops the only voter, so that cluster needs the StatefulSet's own. */}}
{{- define "ringlane.strategy" -}}
{{ eq (int .Values.voters) 1 | ternary "RollingUpdate" (.Values.upgrade.strategy | default "OnDelete") }}
{{- end }}

{{/* The value `affinity`, and the chart's rule that keeps brokers apart. */}}
{{- define "ringlane.affinity" -}}
{{- $labels := include "ringlane.selector" . | fromYaml }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $apart := $affinity.podAntiAffinity | default dict }}
{{- $key := print (ternary "required" "preferred" .Values.onePerNode) "DuringSchedulingIgnoredDuringExecution" }}
{{- $rule := ternary $term (dict "weight" 100 "podAffinityTerm" $term) .Values.onePerNode }}
{{- $_ := append (get $apart $key | default list) $rule | set $apart $key }}
{{- set $affinity "podAntiAffinity" $apart | toJson }}
{{- end }}

{{/* Takes the root and the name of a script. The start of a Job's container, up to its variables. */}}
{{- define "ringlane.jobContainer" -}}
{{- $root := first . -}}
name: {{ last . }}
{{ include "ringlane.container" $root }}
command: [bash, /etc/ringlane/{{ last . }}.sh]
resources:
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 512Mi}
env:
  - {name: STATEFUL_SET, value: {{ include "ringlane.name" $root }}}
  - {name: REPLICAS, value: {{ quote $root.Values.replicas }}}
  {{- include "ringlane.profileEnv" $root | nindent 2 }}
{{- end }}

{{/* Takes the root and a Job's name. Not the brokers' labels, which the Services select. */}}
{{- define "ringlane.jobPodMetadata" -}}
{{- $values := (first .).Values -}}
{{- $own := dict "app.kubernetes.io/name" (print "ringlane-" (last .)) -}}
labels: {{ merge $own ($values.jobPodLabels | default dict) | toJson }}
{{- with $values.jobPodAnnotations }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* A Job cannot change, so each revision has another name. Argo CD always renders revision 1. */}}
{{- define "ringlane.rollSuffix" -}}
{{- $files := include "ringlane.jobFiles" . -}}
{{- $inputs := list .Release.Revision .Chart.Version .Chart.AppVersion .Values $files -}}
-roll-{{ $inputs | toJson | sha256sum | trunc 8 }}
{{- end }}
