# One node, for trying things out: it survives a restart, not the loss of its disk.
#
# To start it, run one of these:
#   make cluster CONFIG=cluster-configs/nodes-1.yaml
#   build/synod cluster up --config cluster-configs/nodes-1.yaml --store leveldb
# To reach it:
#   export SYNOD_ENDPOINTS=127.0.0.1:2379
#   build/synod put greeting hello
#
# To start it by hand instead:
#   build/synod serve --config cluster-configs/nodes-1.yaml --node 1 --wait-for-init
#   build/synod cluster init
#
# The second command bootstraps the cluster. Run it only once, after the first start.
# `synod serve --help-config` lists every setting with its default.
cluster:
  name: nodes-1
  engine: raft # or multipaxos, or paxos; later, `synod cluster engine` changes it
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
# History grows until a client compacts it. To do that automatically, uncomment these lines:
# limits:
#   history_keep_ms: 24h
