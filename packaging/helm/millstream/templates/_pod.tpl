{{/* The pod of a node or a worker. A change to it restarts all pods, one at a time. */}}
{{- define "millstream.pod" -}}
{{- $name := include "millstream.name" . -}}
{{- $isCluster := eq .Values.role "cluster" -}}
{{- $secrets := dict "tls" (include "millstream.tlsSecret" .) -}}
{{- if $isCluster }}{{ $_ := set $secrets "admin" (include "millstream.adminSecret" .) }}{{ end -}}
{{- if and (not $isCluster) .Values.workers.clientSecret }}{{ $_ := set $secrets "client" .Values.workers.clientSecret }}{{ end -}}
{{- with .Values.connectionsSecret }}{{ $_ := set $secrets "connections" . }}{{ end -}}
{{- with .Values.archive.existingSecret }}{{ $_ := set $secrets "archive" . }}{{ end -}}
metadata:
  labels:
    {{- include "millstream.selector" . | nindent 4 }}
    {{- with .Values.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    kubectl.kubernetes.io/default-container: millstream
    {{- if $isCluster }}
    millstream/settings: {{ list (include "millstream.nodeSettings" .) .Values.external.addresses | toJson | sha256sum | quote }}
    {{- end }}
    {{- with .Values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  # A node that is killed before it has closed its logs must recover them.
  terminationGracePeriodSeconds: 300
  securityContext: {{ toJson .Values.podSecurityContext }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{ toJson . }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{ toJson . }}
  {{- end }}
  {{- with .Values.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- if .Values.oneForEachMachine }}
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "millstream.selector" . | nindent 14 }}
  {{- end }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{- include "millstream.selector" . | nindent 10 }}
  {{- $container := include "millstream.container" (dict "Values" .Values "Chart" .Chart "secrets" $secrets) }}
  {{- if .Values.restore.from }}
  # No node may start before all are restored: a restore is refused once the quorum runs.
  initContainers:
    - name: restore
      command: [/usr/local/libexec/millstream]
      args:
        - backup
        - restore
        - --config=/etc/millstream/config/$(POD_NAME).properties
        - {{ printf "--from=%s" .Values.restore.from | quote }}
        - --at={{ .Values.restore.at }}
      {{- $container | nindent 6 }}
  {{- end }}
  containers:
    - name: millstream
      {{- if .Values.restore.from }}
      command: [bash, -c]
      args: ["trap 'kill $!; exit 0' TERM; sleep infinity & wait"]
      {{- else }}
      # The image's entry point would put its open listeners over those of the file.
      command: [/usr/local/libexec/millstream]
      args:
        {{- if $isCluster }}
        - serve
        - --config=/etc/millstream/config/$(POD_NAME).properties
        {{- else }}
        - worker
        - --data-dir=/var/lib/millstream/worker
        {{- /* Kubernetes would expand $(NAME) in a value, and reads $$ as $. */}}
        {{- range $key, $value := include "millstream.workerSettings" . | fromJson }}
        - {{ printf "--set=%s=%s" $key $value | replace "$" "$$" | toJson }}
        {{- end }}
        {{- end }}
      # A node answers this also while it recovers its logs, so it needs no startup probe.
      livenessProbe:
        httpGet: {path: /health/live, port: https, scheme: HTTPS}
        periodSeconds: 10
        timeoutSeconds: 10
        failureThreshold: 6
      # A node is ready once its replicas are in sync and it has its vote. A rolling update waits for that.
      readinessProbe:
        httpGet: {path: /health/ready, port: https, scheme: HTTPS}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 3
      {{- end }}
      ports:
        - {name: https, containerPort: 8080}
        {{- if $isCluster }}
        - {name: clients, containerPort: 9092}
        - {name: controller, containerPort: 9093}
        - {name: nodes, containerPort: 9094}
        {{- if .Values.external.addresses }}
        - {name: external, containerPort: 9095}
        {{- end }}
        {{- end }}
      {{- $container | nindent 6 }}
  volumes:
    {{- if $isCluster }}
    - name: config
      configMap:
        name: {{ $name }}
    {{- end }}
    {{- range $volume, $secret := $secrets }}
    - name: {{ $volume }}
      secret:
        secretName: {{ quote $secret }}
        defaultMode: 0440
    {{- end }}
    {{- if .Values.archive.webIdentity.roleArn }}
    - name: identity
      projected:
        sources:
          - serviceAccountToken: {path: token, audience: {{ quote .Values.archive.webIdentity.audience }}}
    {{- end }}
{{- end }}

{{/* What a node's container shares with that of a restore. Takes the values, the chart and the mounted Secrets. */}}
{{- define "millstream.container" -}}
{{- $isCluster := eq .Values.role "cluster" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef:
        fieldPath: metadata.name
  # These three also serve the commands of `kubectl exec`.
  - name: MILLSTREAM_URL
    value: https://localhost:8080
  - name: MILLSTREAM_BOOTSTRAP
    value: {{ ternary "localhost:9092" .Values.workers.bootstrap $isCluster | quote }}
  {{- if $isCluster }}
  - name: MILLSTREAM_COMMAND_CONFIG
    value: /etc/millstream/admin/admin.properties
  {{- else if .Values.workers.clientSecret }}
  - name: MILLSTREAM_COMMAND_CONFIG
    value: /etc/millstream/client/client.properties
  {{- end }}
  {{- with .Values.env }}{{ toYaml . | nindent 8 }}{{ end }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
volumeMounts:
  - {name: data, mountPath: /var/lib/millstream}
  {{- if $isCluster }}
  - {name: config, mountPath: /etc/millstream/config, readOnly: true}
  {{- end }}
  {{- range $volume, $_ := .secrets }}
  - {name: {{ $volume }}, mountPath: /etc/millstream/{{ $volume }}, readOnly: true}
  {{- end }}
  {{- if .Values.archive.webIdentity.roleArn }}
  - {name: identity, mountPath: /etc/millstream/identity, readOnly: true}
  {{- end }}
{{- end }}
