{{/* The pod of a node or a worker. A change to it restarts all pods, one at a time. */}}
{{- define "millstream.pod" -}}
{{- $name := include "millstream.name" . -}}
{{- $isCluster := eq .Values.role "cluster" -}}
{{- $secrets := dict "tls" (include "millstream.tlsSecret" .) -}}
{{- if $isCluster }}{{ $_ := set $secrets "admin" (include "millstream.adminSecret" .) }}{{ end -}}
{{- if and (not $isCluster) .Values.workers.clientSecret }}{{ $_ := set $secrets "client" .Values.workers.clientSecret }}{{ end -}}
{{- with .Values.connectionsSecret }}{{ $_ := set $secrets "connections" . }}{{ end -}}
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
  containers:
    - name: millstream
      image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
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
        {{- range $volume, $_ := $secrets }}
        - {name: {{ $volume }}, mountPath: /etc/millstream/{{ $volume }}, readOnly: true}
        {{- end }}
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
{{- end }}
