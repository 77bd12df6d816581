# Three nodes with every setting at its default. `synod serve --help-config` prints a file that
# spells out all settings and their ranges.
#
# To start it, run one of these:
#   make cluster CONFIG=cluster-configs/example-full.yaml
#   build/synod cluster up --config cluster-configs/example-full.yaml --store leveldb
# To reach it:
#   export SYNOD_ENDPOINTS=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379
#   build/synod put greeting hello
cluster:
  name: synod
  engine: raft
  members:
    - {id: 1, name: n1, peer: "127.0.0.1:2380", client: "127.0.0.1:2379"}
    - {id: 2, name: n2, peer: "127.0.0.1:22380", client: "127.0.0.1:22379"}
    - {id: 3, name: n3, peer: "127.0.0.1:32380", client: "127.0.0.1:32379"}
