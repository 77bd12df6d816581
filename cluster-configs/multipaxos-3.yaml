# The cluster of nodes-3.yaml with Multi-Paxos, under its own cluster name.
cluster:
  name: multipaxos-3
  engine: multipaxos
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
    - {id: 2, name: n2, peer: "127.0.0.1:22380", client: "127.0.0.1:22379"}
    - {id: 3, name: n3, peer: "127.0.0.1:32380", client: "127.0.0.1:32379"}
