# The cluster of nodes-1.yaml with Raft, under its own cluster name.
cluster:
  name: raft-1
  engine: raft
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
