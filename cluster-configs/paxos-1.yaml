# The cluster of nodes-1.yaml with Basic Paxos, under its own cluster name.
cluster:
  name: paxos-1
  engine: paxos
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
