# The manual's page "Kubernetes" explains these values.

# `cluster` for brokers and controllers, or `workers` for workers beside Apache Kafka.
role: cluster
replicas: 3
# How many of the first nodes are also controllers: 3 or 5. It cannot change after the installation.
controllers: 3
# The IDs of the brokers that you have drained. An upgrade removes no others.
drained: []
# Lets an upgrade restart nodes although one is not ready.
restartWhileUnready: false

image:
  # Where you have pushed the image that the Containerfile builds.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Configuration keys, such as `num.partitions: 3`.
config: {}
# Principals with all rights, such as `User:alice`. A cluster also has `User:admin`.
superUsers: []
# A Secret with the key `connections.properties`, for sinks and sources. Its other keys are files in /etc/millstream/connections.
connectionsSecret: ""

# Where backups go.
archive:
  # s3://BUCKET/FOLDER
  url: ""
  # Such as https://s3.eu-west-1.amazonaws.com
  endpoint: ""
  region: ""
  # A Secret with the keys `access.key.id` and `secret.access.key`.
  existingSecret: ""
  # Instead of that Secret, a role that the service account may assume.
  webIdentity:
    roleArn: ""
    # Such as https://sts.eu-west-1.amazonaws.com
    stsEndpoint: ""
    audience: sts.amazonaws.com

# With these, the pods only fill their empty volumes from a backup. Uninstall when all are ready, and install again without them.
restore:
  # The URL of the original's archive. It is read with the endpoint and the credentials of `archive`.
  from: ""
  # The id of a point, from `millstream backup list`.
  at: ""

storage:
  size: 100Gi
  # The default is the default class of the Kubernetes cluster.
  className: ""

resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 2Gi

tls:
  # A Secret with tls.crt, tls.key and ca.crt. Without it, the chart creates an authority and a certificate.
  existingSecret: ""
  # The subject of that certificate. Every certificate of the same authority with this subject logs in as a super user.
  subject: CN=millstream-node
  # Further names under which clients reach the HTTP API or bootstrap, such as that of an ingress.
  hosts: []

admin:
  # A Secret with `password` and `admin.properties`. Without it, the chart creates one.
  existingSecret: ""

external:
  # HOST:PORT for each broker, in the order of their IDs. Each gets a Service of its own.
  addresses: []
  # LoadBalancer, NodePort or ClusterIP
  type: LoadBalancer
  # `{host}` stands for the host of the broker's address.
  annotations: {}

workers:
  # Kafka's brokers, separated by commas.
  bootstrap: ""
  # A Secret with the key `client.properties`. Its other keys are files in /etc/millstream/client.
  clientSecret: ""
  # Whether HTTP callers log in with their Kafka passwords. Otherwise every caller has the worker's rights.
  httpLogins: true

clusterDomain: cluster.local
# Whether each pod needs a Kubernetes node of its own.
oneForEachMachine: true
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
serviceAccountAnnotations: {}
# Further environment variables, as in a container.
env: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise every start would walk through all segments.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
