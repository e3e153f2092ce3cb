{{/* Refuses values that cannot work, and upgrades that would take partitions offline. Takes the root and the checksum of the pods. */}}
{{- define "millstream.check" -}}
{{- $values := .root.Values -}}
{{- $replicas := int $values.replicas -}}
{{- if not $values.image.repository -}}
  {{- fail "set image.repository to the registry and name under which you have pushed Millstream's image" -}}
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
