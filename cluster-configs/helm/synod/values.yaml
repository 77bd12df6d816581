# The number of members: 3 or 5. Change it with 'helm upgrade', never with 'kubectl scale'.
replicas: 3

# With false, a new release does not start an empty store. Its pods and its setup job wait until you
# restore a backup into them. The value has no effect on a cluster that exists.
bootstrap: true

# What is checked before an upgrade changes anything. 'all' checks the new settings and Secrets, and
# the cluster's health. 'config' leaves out the health, for a repair. 'none' checks nothing.
preflight: all

# An image that was built from cluster-configs/Dockerfile. The tag defaults to the chart's appVersion.
image:
  repository: synod
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The volume of each member. Kubernetes does not let an upgrade change it.
storage:
  size: 20Gi
  className: ""

# Any settings of synod.yaml except members, addresses, paths and TLS files, which the chart sets.
config:
  limits:
    history_keep_ms: 1h

# A release needs tls.secret, and either tls.clientSecret or auth.rootSecret. With true it needs none,
# and every pod of the Kubernetes cluster may be able to read and change all keys.
allowOpen: false

tls:
  # A Secret with tls.crt, tls.key and ca.crt turns on TLS for clients. The certificate must name
  # NAME.NAMESPACE.svc and *.NAME-peers.NAMESPACE.svc.
  secret: ""
  # With a Secret of the same form here, every client must present a certificate. The chart's own
  # commands present this one.
  clientSecret: ""
  # Set this if the two Secrets have different CAs. The members then trust only the ca.crt of
  # clientSecret, and the chart's commands only that of secret. Otherwise each trusts its own.
  separateIssuers: false

auth:
  # A Secret with the key 'password' creates the user root with that password, and turns on auth.
  rootSecret: ""
  # Further users. Each gets a role of its own name, and the 'password' of its Secret.
  # - name: app
  #   secret: app-password
  #   grants: [{prefix: app/, access: readwrite}]
  users: []

# Keeps snapshots and every change on a volume of its own, for point-in-time recovery.
archiver:
  enabled: false
  keep: 7d
  size: 50Gi
  className: ""
  resources:
    requests: {cpu: 50m, memory: 256Mi}

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

# The pods run as user and group 2379. Set this if the platform assigns both, as OpenShift does.
assignedUser: false

# 'required' never puts two members on one machine; 'preferred' does if it has to.
antiAffinity: required
resources:
  requests: {cpu: 250m, memory: 512Mi}
# The resources of the jobs that set up the cluster and check upgrades.
jobResources:
  requests: {cpu: 10m, memory: 32Mi}
podAnnotations: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
