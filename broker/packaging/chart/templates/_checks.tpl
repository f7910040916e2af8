{{/* What a rolling update cannot change. */}}
{{- define "ringlane.fixed" -}}
voters={{ .Values.voters }} clusterId={{ .Values.clusterId }} protocol={{ include "ringlane.protocol" . }}
{{- "" }} storage={{ .Values.storage.size }},{{ .Values.storage.className }}
{{- if gt (int .Values.storage.volumes) 1 }} volumes={{ .Values.storage.volumes }}{{ end }}
{{- end }}

{{/* Refuses values that would break or expose the cluster, before anything is applied. */}}
{{- define "ringlane.checks" -}}
{{- if lt (int .Values.replicas) (int .Values.voters) }}
  {{- fail "replicas must be at least voters; for a single broker, install with voters=1" }}
{{- end }}

{{- range .Values.decommissioned }}
  {{- if lt (int .) (int $.Values.replicas) }}
    {{- fail (printf "broker %d would run, and could later be removed with its replicas: take it out of decommissioned" (int .)) }}
  {{- end }}
{{- end }}

{{- $external := .Values.external }}
{{- if and $external.enabled (not .Values.auth.secretName) (not $external.allowAnonymous) }}
  {{- fail "external access would need no login: set auth.secretName or external.allowAnonymous" }}
{{- end }}
{{- if and $external.enabled (eq $external.type "LoadBalancer") (not (contains "{id}" $external.host)) }}
  {{- fail "each load balancer needs a name: set external.host, such as kafka-{id}.example.com" }}
{{- end }}

{{- range keys .Values.config }}
  {{- if regexMatch "^((node|broker|ringlane.cluster).id|process.roles|(advertised.)?listeners|log.dirs?|controller.quorum.voters|ringlane.metrics.listener)$" . }}
    {{- fail (printf "the chart sets %s itself: remove it from config" .) }}
  {{- end }}
{{- end }}

{{- /* Helm reads a number in a file as a float, which is exact only below 2^53. */}}
{{- range $key, $value := .Values.config }}
  {{- if and (kindIs "float64" $value) (ge $value 9007199254740992.0) }}
    {{- fail (printf "Helm would round the value of %s: put it in quotes" $key) }}
  {{- end }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringlane.name" .) }}
  {{- $before := dig "metadata" "annotations" "ringlane/fixed" "" . }}
  {{- $after := include "ringlane.fixed" $ }}
  {{- if ne $before $after }}
    {{- fail (printf "%q is fixed at installation, and cannot become %q" $before $after) }}
  {{- end }}
  {{- range untilStep (int $.Values.replicas) (int .spec.replicas) 1 }}
    {{- if not (has (toString .) (toStrings $.Values.decommissioned)) }}
      {{- fail (printf "run `ringlane cluster decommission %d` first, then add %d to the value decommissioned" . .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
