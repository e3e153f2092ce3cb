{{- $name := include "millstream.name" . }}
{{- $pod := include "millstream.pod" . }}
{{- include "millstream.check" (dict "root" . "checksum" (sha256sum $pod)) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "millstream.labels" . | nindent 4 }}
  # The checks of the next upgrade read these.
  annotations:
    millstream/role: {{ .Values.role }}
    millstream/controllers: {{ int .Values.controllers | quote }}
    millstream/pods: {{ sha256sum $pod | quote }}
    {{- with .Values.restore.at }}
    millstream/restore: {{ quote . }}
    {{- end }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ int .Values.replicas }}
  # No node becomes ready alone. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "millstream.selector" . | nindent 6 }}
  template: {{- $pod | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "millstream.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "millstream.selector" . | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "millstream.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
automountServiceAccountToken: false
