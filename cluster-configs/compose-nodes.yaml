# The configuration of the nodes in compose.yaml. Each service's name is also its host name.
cluster:
  name: compose
  members:
    - {id: 1, name: n1, peer: "n1:2380", client: "n1:2379"}
    - {id: 2, name: n2, peer: "n2:2380", client: "n2:2379"}
    - {id: 3, name: n3, peer: "n3:2380", client: "n3:2379"}
node:
  data_dir: /var/lib/synod
  listen_peer: "0.0.0.0:2380"
  listen_client: "0.0.0.0:2379"
# History grows until a client compacts it. To do that automatically, uncomment these lines:
# limits:
#   history_keep_ms: 24h
