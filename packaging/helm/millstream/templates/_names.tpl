{{/* The names and labels that the templates share. */}}

{{/* A pod's revision label adds 11 characters, and a label has at most 63. */}}
{{- define "millstream.name" -}}
{{- if gt (len .Release.Name) 48 }}{{ fail "the release name must have at most 48 characters" }}{{ end -}}
{{- .Release.Name -}}
{{- end }}

{{- define "millstream.selector" -}}
app.kubernetes.io/name: millstream
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "millstream.labels" -}}
{{ include "millstream.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Each pod's host name is its own name followed by this. */}}
{{- define "millstream.podDomain" -}}
{{ include "millstream.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "millstream.serviceHost" -}}
{{ include "millstream.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The names under which clients reach any node, separated by commas. */}}
{{- define "millstream.sharedHosts" -}}
{{- $name := include "millstream.name" . -}}
{{- $inNamespace := printf "%s.%s" $name .Release.Namespace -}}
{{- concat (list $name $inNamespace (printf "%s.svc" $inNamespace) (include "millstream.serviceHost" .)) .Values.tls.hosts | join "," -}}
{{- end }}

{{- define "millstream.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "millstream.name" .)) }}
{{- end }}

{{- define "millstream.adminSecret" -}}
{{ .Values.admin.existingSecret | default (printf "%s-admin" (include "millstream.name" .)) }}
{{- end }}
