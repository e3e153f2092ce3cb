{{/* Refuses values that cannot work, and upgrades that would take partitions offline. Takes the root and the checksum of the pods. */}}
{{- define "millstream.check" -}}
{{- $values := .root.Values -}}
{{- $replicas := int $values.replicas -}}
{{- if not $values.image.repository -}}
  {{- fail "set image.repository to the registry and name under which you have pushed Millstream's image" -}}
{{- end -}}

{{- $archive := $values.archive -}}
{{- if or $archive.url $archive.endpoint $archive.region $archive.existingSecret $archive.webIdentity.roleArn -}}
  {{- if eq $values.role "workers" }}{{ fail "workers take no backups, so archive must be empty" }}{{ end -}}
  {{- if not (and $archive.url $archive.endpoint) }}{{ fail "an archive needs archive.url and archive.endpoint" }}{{ end -}}
  {{- if eq (empty $archive.existingSecret) (empty $archive.webIdentity.roleArn) -}}
    {{- fail "set either archive.existingSecret or archive.webIdentity.roleArn" -}}
  {{- end -}}
  {{- if and $archive.webIdentity.roleArn (not $archive.webIdentity.stsEndpoint) }}{{ fail "set archive.webIdentity.stsEndpoint" }}{{ end -}}
{{- end -}}
{{- if or $values.restore.from $values.restore.at -}}
  {{- if not (and $values.restore.from $values.restore.at) }}{{ fail "a restore needs restore.from and restore.at, so that all nodes take the same point" }}{{ end -}}
  {{- if or (not $archive.url) (eq $archive.url $values.restore.from) }}{{ fail "a restored cluster needs an archive of its own: set archive.url to a new URL" }}{{ end -}}
{{- end -}}

{{- if eq $values.role "workers" -}}
  {{- if not $values.workers.bootstrap }}{{ fail "set workers.bootstrap to the addresses of Kafka's brokers" }}{{ end -}}
  {{- if and $values.workers.httpLogins (not $values.workers.clientSecret) -}}
    {{- fail "set workers.clientSecret to a login with PLAIN or SCRAM, or set workers.httpLogins=false to give every HTTP caller the workers' rights" -}}
  {{- end -}}
  {{- if $values.external.addresses }}{{ fail "workers have no Kafka listener, so external.addresses must be empty" }}{{ end -}}
{{- else -}}
  {{- if lt $replicas (int $values.controllers) -}}
    {{- fail (printf "replicas must be at least %d, the number of controllers" (int $values.controllers)) -}}
  {{- end -}}
  {{- if and $values.external.addresses (lt (len $values.external.addresses) $replicas) -}}
    {{- fail (printf "external.addresses needs an address for each of the %d brokers" $replicas) -}}
  {{- end -}}
{{- end -}}

{{- with lookup "apps/v1" "StatefulSet" .root.Release.Namespace (include "millstream.name" .root) -}}
  {{- $before := .metadata.annotations | default dict -}}
  {{- if ne (get $before "millstream/role") $values.role }}{{ fail "role cannot change: install another release" }}{{ end -}}
  {{- if or $values.restore.from (hasKey $before "millstream/restore") -}}
    {{- fail "a restore cannot begin, change or end with an upgrade: uninstall the release, which keeps its volumes, and install it again" -}}
  {{- end -}}
  {{- if eq $values.role "cluster" -}}
    {{- if ne (get $before "millstream/controllers") (toString (int $values.controllers)) -}}
      {{- fail "controllers cannot change, because the cluster keeps the voters with which it was founded" -}}
    {{- end -}}
    {{- range $id := untilStep $replicas (int .spec.replicas) 1 -}}
      {{- if not (has (toString $id) (toStrings $values.drained)) -}}
        {{- fail (printf "this upgrade removes broker %d: run `millstream cluster drain %d --wait` first, and list the ID in the value drained" $id $id) -}}
      {{- end -}}
    {{- end -}}
    {{- $isUnready := lt (int (dig "status" "readyReplicas" 0 .)) (int .spec.replicas) -}}
    {{- if and $isUnready (ne (get $before "millstream/pods") $.checksum) (not $values.restartWhileUnready) -}}
      {{- fail "this upgrade restarts the nodes, and one is not ready: wait for it, or set restartWhileUnready=true if the upgrade repairs it" -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
