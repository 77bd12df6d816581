# The cluster of nodes-1.yaml with Basic Paxos, under its own cluster name.
#
# To start it, run one of these:
#   make cluster CONFIG=cluster-configs/paxos-1.yaml
#   build/synod cluster up --config cluster-configs/paxos-1.yaml --store leveldb
# To reach it:
#   export SYNOD_ENDPOINTS=127.0.0.1:2379
#   build/synod put greeting hello
cluster:
  name: paxos-1
  engine: paxos
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
