# The cluster of nodes-1.yaml with Raft, under its own cluster name.
#
# To start it, run one of these:
#   make cluster CONFIG=cluster-configs/raft-1.yaml
#   build/synod cluster up --config cluster-configs/raft-1.yaml --store leveldb
# To reach it:
#   export SYNOD_ENDPOINTS=127.0.0.1:2379
#   build/synod put greeting hello
cluster:
  name: raft-1
  engine: raft
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
