{{- /*
An upgrade reads these Secrets back, and an uninstallation keeps them, like the volumes. They share a file, because the
administrator's settings contain the authority that may be created here.
*/}}
{{- $name := include "millstream.name" . }}
{{- $trust := "ssl.truststore.location=/etc/millstream/tls/ca.crt" }}

{{- if not .Values.tls.existingSecret }}
{{- if ne .Values.tls.subject "CN=millstream-node" }}{{ fail "tls.subject can change only with tls.existingSecret" }}{{ end }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (printf "%s-ca" $name) }}
{{- $authority := "" }}
{{- if $stored }}
  {{- $authority = buildCustomCert (index $stored.data "tls.crt") (index $stored.data "tls.key") }}
{{- else }}
  {{- $authority = genCA (printf "Millstream %s" $name) 3650 }}
{{- end }}
{{- $trust = printf "ssl.truststore.certificates=%s" (trim $authority.Cert | replace "\n" "\\n") }}

{{- $hosts := concat (list "localhost" (printf "*.%s" (include "millstream.podDomain" .))) (splitList "," (include "millstream.sharedHosts" .)) }}
{{- range .Values.external.addresses }}{{ $hosts = append $hosts (first (splitList ":" .)) }}{{ end }}
{{- $hosts = uniq $hosts }}
{{- $names := list }}
{{- $addresses := list }}
{{- range $hosts }}
  {{- if regexMatch "^[0-9.]+$" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}

{{- /* A certificate lasts two years. An upgrade replaces it in its second year, or if its hosts or its authority differ. */}}
{{- $issuedFor := list $hosts $authority.Cert | toJson | sha256sum }}
{{- $previous := lookup "v1" "Secret" .Release.Namespace (printf "%s-tls" $name) }}
{{- $issuedAt := dig "metadata" "annotations" "millstream/issued-at" "0" $previous }}
{{- $isFresh := lt (sub (now | unixEpoch) $issuedAt) (mul 365 86400) }}
{{- $files := $previous.data }}
{{- if not (and $isFresh (eq (dig "metadata" "annotations" "millstream/issued-for" "" $previous) $issuedFor)) }}
  {{- $issued := genSignedCert "millstream-node" $addresses $names 730 $authority }}
  {{- $files = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) "ca.crt" (b64enc $authority.Cert) }}
  {{- $issuedAt = now | unixEpoch }}
{{- end }}
---
# This key can issue a super user's certificate, so no pod mounts it.
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-ca
  labels: {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  tls.crt: {{ b64enc $authority.Cert }}
  tls.key: {{ b64enc $authority.Key }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
  labels: {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    millstream/issued-at: {{ quote $issuedAt }}
    millstream/issued-for: {{ quote $issuedFor }}
data: {{ toJson $files }}
{{- end }}

{{- if and (eq .Values.role "cluster") (not .Values.admin.existingSecret) }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (printf "%s-admin" $name) }}
{{- $password := dig "data" "password" (randAlphaNum 32 | b64enc) $stored | b64dec }}
{{- /* The password is quoted for JAAS, and then escaped for the properties file. */}}
{{- $quoted := $password | replace "\\" "\\\\" | replace "\"" "\\\"" | replace "\\" "\\\\" }}
{{- $properties := list
  (printf "bootstrap.servers=%s:9092" (include "millstream.serviceHost" .))
  "security.protocol=SASL_SSL"
  "sasl.mechanism=SCRAM-SHA-512"
  (printf "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"admin\" password=\"%s\";" $quoted)
  "ssl.truststore.type=PEM"
  $trust
  ""
}}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-admin
  labels: {{- include "millstream.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  password: {{ b64enc $password }}
  admin.properties: {{ join "\n" $properties | b64enc }}
{{- end }}
