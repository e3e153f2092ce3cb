{{- /* One properties file for each node. A node's ID is the number of its pod. */}}
{{- if eq .Values.role "cluster" }}
{{- $name := include "millstream.name" . }}
{{- $shared := include "millstream.nodeSettings" . | fromJson }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "millstream.labels" . | nindent 4 }}
data:
  {{- range $id := until (int .Values.replicas) }}
  {{- $host := printf "%s-%d.%s" $name $id (include "millstream.podDomain" $) }}
  {{- $isController := lt $id (int $.Values.controllers) }}
  {{- $bound := list "CLIENTS://0.0.0.0:9092" "NODES://0.0.0.0:9094" }}
  {{- $advertised := list (printf "CLIENTS://%s:9092" $host) (printf "NODES://%s:9094" $host) }}
  {{- if $isController }}
    {{- $bound = append $bound "CONTROLLER://0.0.0.0:9093" }}
    {{- $advertised = append $advertised (printf "CONTROLLER://%s:9093" $host) }}
  {{- end }}
  {{- with $.Values.external.addresses }}
    {{- $bound = append $bound "EXTERNAL://0.0.0.0:9095" }}
    {{- $advertised = append $advertised (printf "EXTERNAL://%s" (index . $id)) }}
  {{- end }}
  {{ $name }}-{{ $id }}.properties: |
    node.id={{ $id }}
    process.roles={{ ternary "broker,controller" "broker" $isController }}
    listeners={{ join "," $bound }}
    advertised.listeners={{ join "," $advertised }}
    {{- range $key, $value := $shared }}
    {{ $key }}={{ $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
    {{- end }}
  {{- end }}
{{- end }}
