# The cluster of nodes-5.yaml with Basic Paxos, under its own cluster name.
#
# To start it, run one of these:
#   make cluster CONFIG=cluster-configs/paxos-5.yaml
#   build/synod cluster up --config cluster-configs/paxos-5.yaml --store leveldb
# To reach it:
#   export SYNOD_ENDPOINTS=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379,127.0.0.1:42379,127.0.0.1:52379
#   build/synod put greeting hello
cluster:
  name: paxos-5
  engine: paxos
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
    - {id: 2, name: n2, peer: "127.0.0.1:22380", client: "127.0.0.1:22379"}
    - {id: 3, name: n3, peer: "127.0.0.1:32380", client: "127.0.0.1:32379"}
    - {id: 4, name: n4, peer: "127.0.0.1:42380", client: "127.0.0.1:42379"}
    - {id: 5, name: n5, peer: "127.0.0.1:52380", client: "127.0.0.1:52379"}
