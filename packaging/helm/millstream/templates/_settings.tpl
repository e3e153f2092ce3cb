{{/* The configuration keys of nodes and workers. Each definition returns a JSON object. */}}

{{/* Helm reads every number of a values file as a float, and would print 1800000 as 1.8e+06. */}}
{{- define "millstream.userSettings" -}}
{{- $settings := dict -}}
{{- range $key, $value := .Values.config -}}
  {{- $isWhole := and (kindIs "float64" $value) (eq (floor $value) (float64 $value)) -}}
  {{- $_ := set $settings $key (toString (ternary (int64 $value) $value $isWhole)) -}}
{{- end -}}
{{- toJson $settings -}}
{{- end }}

{{/* Takes the root, the keys that the chart owns, and its defaults. */}}
{{- define "millstream.withUserSettings" -}}
{{- $own := include "millstream.userSettings" .root | fromJson -}}
{{- range $key, $_ := $own -}}
  {{- if or (hasKey $.fixed $key) (has $key (list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners")) -}}
    {{- fail (printf "config cannot set %s, because the chart sets it from its other values" $key) -}}
  {{- end -}}
{{- end -}}
{{- $settings := dict -}}
{{- range $layer := list .defaults $own .fixed -}}
  {{- range $key, $value := $layer }}{{ $_ := set $settings $key $value }}{{ end -}}
{{- end -}}
{{- toJson $settings -}}
{{- end }}

{{- define "millstream.sharedSettings" -}}
{{- $fixed := dict "millstream.http.listeners" "https://0.0.0.0:8080" "millstream.http.allowed.hosts" (include "millstream.sharedHosts" .) -}}
{{- if .Values.connectionsSecret -}}
  {{- $_ := set $fixed "millstream.connections.file" "/etc/millstream/connections/connections.properties" -}}
{{- end -}}
{{- toJson $fixed -}}
{{- end }}

{{- define "millstream.archiveSettings" -}}
{{- $archive := .Values.archive -}}
{{- $keys := dict "url" $archive.url "endpoint" $archive.endpoint "region" $archive.region -}}
{{- if $archive.existingSecret -}}
  {{- range $key := list "access.key.id" "secret.access.key" -}}
    {{- $_ := set $keys $key (printf "${directory:/etc/millstream/archive:%s}" $key) -}}
  {{- end -}}
{{- else if $archive.webIdentity.roleArn -}}
  {{- $keys = merge $keys (dict
    "credentials" "web_identity"
    "role.arn" $archive.webIdentity.roleArn
    "sts.endpoint" $archive.webIdentity.stsEndpoint
    "web.identity.token.file" "/etc/millstream/identity/token"
  ) -}}
{{- end -}}
{{- $settings := dict -}}
{{- range $key, $value := $keys -}}
  {{- if $value }}{{ $_ := set $settings (printf "millstream.archive.%s" $key) $value }}{{ end -}}
{{- end -}}
{{- toJson $settings -}}
{{- end }}

{{/* What all nodes of a cluster have in common. It does not depend on `replicas`, so that a new broker restarts no other. */}}
{{- define "millstream.nodeSettings" -}}
{{- $voters := list -}}
{{- range $id := until (int .Values.controllers) -}}
  {{- $voters = append $voters (printf "%d@%s-%d.%s:9093" $id (include "millstream.name" $) $id (include "millstream.podDomain" $)) -}}
{{- end -}}
{{- $superUsers := concat (list "User:admin" (printf "User:%s" .Values.tls.subject)) .Values.superUsers -}}
{{- $fixed := merge (include "millstream.sharedSettings" . | fromJson) (include "millstream.archiveSettings" . | fromJson) (dict
  "controller.quorum.voters" (join "," $voters)
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "NODES"
  "listener.security.protocol.map" "CLIENTS:SASL_SSL,EXTERNAL:SASL_SSL,NODES:SSL,CONTROLLER:SSL"
  "log.dirs" "/var/lib/millstream/log"
  "ssl.keystore.type" "PEM"
  "ssl.keystore.key" "file:/etc/millstream/tls/tls.key"
  "ssl.keystore.certificate.chain" "file:/etc/millstream/tls/tls.crt"
  "ssl.truststore.type" "PEM"
  "ssl.truststore.certificates" "file:/etc/millstream/tls/ca.crt"
  "ssl.client.auth" "required"
  "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
  "super.users" (join ";" $superUsers)
  "config.providers" "env,file,directory"
  "millstream.bootstrap.scram" "SCRAM-SHA-512=[name=admin,password=\"${directory:/etc/millstream/admin:password}\"]"
) -}}
{{- $defaults := dict
  "millstream.cluster.id" (printf "%s.%s" .Release.Namespace .Release.Name)
  "millstream.open.listeners" "refuse"
  "sasl.enabled.mechanisms" "SCRAM-SHA-512,SCRAM-SHA-256"
  "default.replication.factor" "3"
  "offsets.topic.replication.factor" "3"
  "transaction.state.log.replication.factor" "3"
  "share.coordinator.state.topic.replication.factor" "3"
  "min.insync.replicas" "2"
  "transaction.state.log.min.isr" "2"
  "share.coordinator.state.topic.min.isr" "2"
-}}
{{- include "millstream.withUserSettings" (dict "root" . "fixed" $fixed "defaults" $defaults) -}}
{{- end }}

{{/* Workers reach each other by their pods' IP addresses, which no certificate can name in advance. */}}
{{- define "millstream.workerSettings" -}}
{{- $fixed := merge (include "millstream.sharedSettings" . | fromJson) (dict
  "listener.name.http.ssl.keystore.type" "PEM"
  "listener.name.http.ssl.keystore.key" "file:/etc/millstream/tls/tls.key"
  "listener.name.http.ssl.keystore.certificate.chain" "file:/etc/millstream/tls/tls.crt"
  "listener.name.http.ssl.truststore.type" "PEM"
  "listener.name.http.ssl.truststore.certificates" "file:/etc/millstream/tls/ca.crt"
  "millstream.http.authentication" (ternary "required" "none" .Values.workers.httpLogins)
) -}}
{{- $_ := set $fixed "listener.name.http.ssl.endpoint.identification.algorithm" "" -}}
{{- with .Values.superUsers }}{{ $_ := set $fixed "super.users" (join ";" .) }}{{ end -}}
{{- include "millstream.withUserSettings" (dict "root" . "fixed" $fixed "defaults" dict) -}}
{{- end }}
