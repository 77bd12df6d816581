# Three nodes: one may be down.
#
# To start it, run one of these:
#   make cluster CONFIG=cluster-configs/nodes-3.yaml
#   build/synod cluster up --config cluster-configs/nodes-3.yaml --store leveldb
# To reach it:
#   export SYNOD_ENDPOINTS=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379
#   build/synod put greeting hello
#
# To start it by hand instead:
#   build/synod serve --config cluster-configs/nodes-3.yaml --node 1 --wait-for-init
#   build/synod cluster init
#
# All nodes use the same file; start each with its own number. When all are up, the second command
# bootstraps the cluster. Run it only once.
# `synod serve --help-config` lists every setting with its default.
cluster:
  name: nodes-3
  engine: raft # or multipaxos, or paxos; later, `synod cluster engine` changes it
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
    - {id: 2, name: n2, peer: "127.0.0.1:22380", client: "127.0.0.1:22379"}
    - {id: 3, name: n3, peer: "127.0.0.1:32380", client: "127.0.0.1:32379"}
# History grows until a client compacts it. To do that automatically, uncomment these lines:
# limits:
#   history_keep_ms: 24h
