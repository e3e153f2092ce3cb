{{- $name := include "millstream.name" . -}}
# Gives each pod its host name. Nodes need each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "millstream.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "millstream.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 8080, targetPort: https}
---
# Leads to any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "millstream.labels" . | nindent 4 }}
spec:
  selector: {{- include "millstream.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 8080, targetPort: https}
    {{- if eq .Values.role "cluster" }}
    - {name: clients, port: 9092, targetPort: clients}
    {{- end }}
{{- range $id, $address := .Values.external.addresses }}
{{- if lt $id (int $.Values.replicas) }}
{{- $parts := splitList ":" $address }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}-external
  labels: {{- include "millstream.labels" $ | nindent 4 }}
  annotations: {{ toJson $.Values.external.annotations | replace "{host}" (first $parts) }}
spec:
  type: {{ $.Values.external.type }}
  # A broker leads some partitions while it still catches up on others.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    - name: external
      port: {{ last $parts }}
      targetPort: external
      {{- if eq $.Values.external.type "NodePort" }}
      nodePort: {{ last $parts }}
      {{- end }}
{{- end }}
{{- end }}
