# Three nodes in containers: docker compose -f cluster-configs/compose.yaml up -d
# The first time, bootstrap the cluster: docker compose -f cluster-configs/compose.yaml exec n1 synod cluster init
# This machine reaches them at the ports of `make cluster`. See docs/guide/service.md.
#   export SYNOD_ENDPOINTS=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379
name: synod

x-node: &node
  build: {context: .., dockerfile: cluster-configs/Dockerfile}
  configs: [{source: nodes, target: /etc/synod.yaml}]
  environment: {SYNOD_ALLOW_OPEN: "1"} # only this project's network and this machine reach the nodes
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  n1:
    <<: *node
    command: serve --config /etc/synod.yaml --node n1 --wait-for-init
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/synod"]
  n2:
    <<: *node
    command: serve --config /etc/synod.yaml --node n2 --wait-for-init
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["n2:/var/lib/synod"]
  n3:
    <<: *node
    command: serve --config /etc/synod.yaml --node n3 --wait-for-init
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["n3:/var/lib/synod"]

configs:
  nodes: {file: compose-nodes.yaml}

volumes: {n1: {}, n2: {}, n3: {}}
