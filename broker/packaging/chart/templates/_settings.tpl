{{/* Takes a user's name. */}}
{{- define "ringlane.login" -}}
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
  username="{{ . }}" password="${directory:/run/auth:{{ . }}-password}";
{{- end }}

{{/* Without the value `shards`, the whole CPUs of the request. */}}
{{- define "ringlane.shards" -}}
{{- if kindIs "invalid" .Values.shards }}
{{- $resources := .Values.resources | default dict }}
{{- $cpu := dig "requests" "cpu" (dig "limits" "cpu" 2 $resources) $resources | toString }}
{{- divf (trimSuffix "m" $cpu) (hasSuffix "m" $cpu | ternary 1000 1) | floor | max 1 }}
{{- else }}
{{- .Values.shards }}
{{- end }}
{{- end }}

{{/* The same for three brokers or more, so that scaling restarts none. */}}
{{- define "ringlane.server" -}}
{{- $protocol := include "ringlane.protocol" . }}
{{- $voters := list }}
{{- range until (int .Values.voters) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . (include "ringlane.name" $) . (include "ringlane.domain" $)) }}
{{- end -}}
controller.quorum.voters={{ join "," $voters }}
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL
listener.security.protocol.map={{ "CLIENT:*,CONTROLLER:*,INTERNAL:*,EXTERNAL:*" | replace "*" $protocol }}
log.dirs=/var/lib/kafka/{{ include "ringlane.claims" . | replace " " "/logs,/var/lib/kafka/" }}/logs
{{- /* The brokers' own default needs metadata level 11, which this setting may hold back. */}}
{{- if eq (get .Values.config "ringlane.metadata.auto.upgrade" | toString) "false" }}
min.insync.replicas={{ ternary 2 1 (ge (int .Values.replicas) 3) }}
{{- end }}
ringlane.cluster.id={{ .Values.clusterId }}
ringlane.shards={{ include "ringlane.shards" . }}
{{- /* Without a limit, the pod shares the node's CPUs, and has no quota that would show it. */}}
{{- if not (dig "limits" "cpu" "" (.Values.resources | default dict)) }}
ringlane.shards.pinned=false
{{- end }}
ringlane.metrics.listener=:9404
{{- if .Values.tls.secretName }}
ssl.truststore.location=/run/tls/ca.crt
{{- if .Values.tls.keystoreKey }}
ssl.keystore.location=/run/tls/{{ .Values.tls.keystoreKey }}
{{- else }}
ssl.keystore.type=PEM
ssl.keystore.key=${directory:/run/tls:tls.key}
ssl.keystore.certificate.chain=${directory:/run/tls:tls.crt}
{{- end }}
listener.name.controller.ssl.client.auth=required
listener.name.internal.ssl.client.auth=required
{{- /* The console takes a listener without a login only if it is named, as INTERNAL has one. */}}
{{- if not (or .Values.auth.secretName (regexMatch "client.auth|protocol.map" (keys .Values.config | join " "))) }}
ringlane.http.broker.listener.name=CLIENT
{{- end }}
{{- end }}
{{- if .Values.auth.secretName }}
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256
sasl.mechanism.controller.protocol=SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
{{ include "ringlane.login" "node" }}
ringlane.sasl.scram.initial.users=\
  SCRAM-SHA-512=[name=admin,password="${directory:/run/auth:admin-password}"]
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
{{- /* Also without a PodMonitor, so that enabling one restarts no broker. */}}
ringlane.metrics.allowed.users=User:{{ include "ringlane.name" . }}-metrics
{{- end }}
{{- range $key, $value := omit .Values.config "ringlane.http.allowed.hosts" }}
{{ $key }}={{ include "ringlane.scalar" $value | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{- end }}
{{- $service := include "ringlane.name" . }}
{{- $full := printf "%s.%s" $service .Release.Namespace }}
{{- $hosts := list $service $full (print $full ".svc") (print $full ".svc." .Values.clusterDomain) }}
ringlane.http.allowed.hosts={{ get .Values.config "ringlane.http.allowed.hosts" | append $hosts | compact | join "," }}
{{- if .Values.auth.secretName }}
super.users=User:admin;User:node{{ with get .Values.config "super.users" }};{{ . }}{{ end }}
{{- end }}
{{- end }}

{{/* The voters by name, because the client Service has no address while no pod is ready. */}}
{{- define "ringlane.client" -}}
{{- $servers := list }}
{{- range until (int .Values.voters) }}
{{- $servers = append $servers (printf "%s-%d.%s:9092" (include "ringlane.name" $) . (include "ringlane.domain" $)) }}
{{- end -}}
bootstrap.servers={{ join "," $servers }}
security.protocol={{ include "ringlane.protocol" . }}
{{- if .Values.tls.secretName }}
ssl.truststore.location=/run/tls/ca.crt
ssl.keystore.type=PEM
ssl.keystore.key=${directory:/run/tls:tls.key}
ssl.keystore.certificate.chain=${directory:/run/tls:tls.crt}
{{- end }}
{{- if .Values.auth.secretName }}
sasl.mechanism=SCRAM-SHA-512
{{ include "ringlane.login" "admin" }}
{{- end }}
{{- end }}

{{/* What a broker's pod mounts. A change of it replaces the pods. */}}
{{- define "ringlane.brokerFiles" -}}
server.properties: |
  {{- include "ringlane.server" . | nindent 2 }}
client.properties: |
  {{- include "ringlane.client" . | nindent 2 }}
{{ (.Files.Glob "files/{start,offline,pre-stop,rack,api}.sh").AsConfig }}
{{- end }}

{{- define "ringlane.brokerFilesName" -}}
{{ include "ringlane.name" . }}-{{ include "ringlane.brokerFiles" . | sha256sum | trunc 10 }}
{{- end }}

{{/* What the Jobs mount. */}}
{{- define "ringlane.jobFiles" -}}
{{ include "ringlane.brokerFiles" . }}
{{ (.Files.Glob "files/{check,roll,apply}.sh").AsConfig }}
{{- $items := list }}
{{- range $kind, $specs := dict "KafkaTopic" .Values.topics "KafkaUser" (include "ringlane.users" . | fromJson) }}
{{- range $name, $spec := $specs }}
{{- $items = dict "apiVersion" "kafka.strimzi.io/v1" "kind" $kind "metadata" (dict "name" $name) "spec" $spec | append $items }}
{{- end }}
{{- end }}
resources.json: {{ dict "apiVersion" "v1" "kind" "List" "items" $items | toJson | toJson }}
{{- end }}

{{/* What the workers of Iceberg tables mount. A later line overrides an earlier one. */}}
{{- define "ringlane.icebergFiles" -}}
tables.properties: |
  {{- include "ringlane.client" . | nindent 2 }}
  metrics.listener=0.0.0.0:9404
  {{- range $key, $value := .Values.iceberg.config }}
  {{ $key }}={{ include "ringlane.scalar" $value | replace "\\" "\\\\" | replace "\n" "\\n" }}
  {{- end }}
{{- end }}
