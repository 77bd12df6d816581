# The cluster of nodes-1.yaml with Multi-Paxos, under its own cluster name.
cluster:
  name: multipaxos-1
  engine: multipaxos
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
