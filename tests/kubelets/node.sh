#!/usr/bin/env bash
# The first process of node N: containerd, the kubelet and kube-proxy. node_up starts it.
set -eu
# shellcheck source=tests/kubelets/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$STATE/n$1"; contain "n$1"
mkdir -p lib log cni; mount --bind lib /var/lib; mount --bind log /var/log
# The kubelet insists on these values. It reads them from private files, and the machine keeps its own.
for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp); echo "${pair#*=}" >"$file"; mount --bind "$file" "/proc/sys/${pair%=*}"
done
mount --make-rshared / # unshare has already cut these mounts off from the machine's
await 30 ip addr add "10.99.0.$1/24" dev lan; ip link set lan up; routes "$1"
echo 1 >/proc/sys/net/ipv4/ip_forward
ip link add cni0 address "02:00:00:00:01:0$1" type bridge
echo '{"cniVersion":"1.0.0","name":"pods","type":"bridge","bridge":"cni0","isDefaultGateway":true,"hairpinMode":true,
  "ipam":{"type":"host-local","subnet":"10.244.'"$1"'.0/24"}}' >cni/1.conf
# Nothing asks for a lower OOM score or a higher file limit than it has inherited.
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$STATE/deb/usr/lib/cni", conf_dir = "$PWD/cni"}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
protectKernelDefaults: true
oomScoreAdj: $(cat /proc/self/oom_score_adj)
maxOpenFiles: $(ulimit -Hn)
volumePluginDir: /var/lib/flex
clusterDomain: cluster.local
clusterDNS: [10.99.0.254]
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
END
start containerd containerd --config containerd.toml
await 60 ctr version
[ -e imported ] || ctr -n k8s.io images import "$STATE/images/all"
touch imported
start kubelet kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.99.0.$1" --housekeeping-interval 50s
start_proxy "n$1"
wait
