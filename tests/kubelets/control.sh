#!/usr/bin/env bash
# The first process of the cluster's namespaces. It starts the control plane, with Synod as its store,
# and three nodes. Then it runs its arguments as a command.
set -eu
# shellcheck source=tests/kubelets/lib.sh
. "$(dirname "$0")/lib.sh"
[ $$ = 1 ] || fail "use $HERE/run, which creates the namespaces"
trap exit TERM INT
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY "${!SYNOD_@}" "${!HELM_@}" "${!ETCD@}" "${!XDG_@}"
LD_LIBRARY_PATH=$STATE/deb/usr/lib/$(uname -m)-linux-gnu
export LD_LIBRARY_PATH XTABLES_LIBDIR=$LD_LIBRARY_PATH/xtables KUBECONFIG=$STATE/config HOME=$STATE/home TMPDIR=/run GOGC=300
export PATH=$STATE/bin:$STATE/deb/bin:$STATE/deb/usr/bin:$STATE/deb/usr/sbin:$STATE/tools:$PATH
mount --bind "$STATE" "$STATE"
mount -o remount,bind,ro /
cd "$STATE"
mkdir home
ln -s "$ROOT"/{cluster-configs,tests} home/
contain control
echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
ip link add lan address 02:00:00:00:00:fe type bridge; ip addr add 10.99.0.254/24 dev lan; ip link set lan up
routes 0

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out crt -subj /CN=api \
  -addext subjectAltName=IP:10.99.0.254,IP:10.96.0.1 2>/dev/null
token=$(openssl rand -hex 8); echo "$token,admin,1,system:masters" >tokens
install -m 600 /dev/stdin config <<END
---
{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}],
 users: [{name: a, user: {token: "$token"}}], clusters: [{name: a, cluster: {server: "https://10.99.0.254:6443", certificate-authority: $PWD/crt}}]}
END
start store synod etcd --data-dir store --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
start api kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.99.0.254 --tls-cert-file crt --tls-private-key-file key \
  --token-auth-file tokens --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types InternalIP \
  --service-account-issuer https://api --service-account-key-file crt --service-account-signing-key-file key
await 180 kubectl get --raw /readyz
start controllers kube-controller-manager --kubeconfig config --leader-elect=false --secure-port 0 --root-ca-file crt --flex-volume-plugin-dir flex
start scheduler kube-scheduler --kubeconfig config --leader-elect=false --secure-port 0
# By default, names are cached for 30 s. DNS_CACHE= turns that off, as kubeadm 1.34 does for the cluster's own names.
printf '%s\n' 'cluster.local {' 'kubernetes {' "kubeconfig $KUBECONFIG a" 'ttl 30' '}' "${DNS_CACHE-cache 30}" '}' \
  '. {' 'template ANY ANY {' 'rcode NXDOMAIN' '}' '}' >Corefile
start dns coredns
for n in 1 2 3; do node_up $n; done

# Volumes can follow their pod to any node, as a cloud's disks do.
for i in $(seq 90); do mkdir -p "pv/$i"; echo "---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: pv$i}, spec: {capacity: {storage: 50Gi}, accessModes: [ReadWriteOnce], local: {path: $PWD/pv/$i},
 nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
done | kubectl create -f - >/dev/null
kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted >/dev/null
await 300 kubectl wait --for condition=Ready node/n{1,2,3}
start_proxy n1 # lets the command use Services
for name in PATH HOME TERM TMPDIR GOGC KUBECONFIG LD_LIBRARY_PATH XTABLES_LIBDIR; do
  printf '%s\0' "$name=${!name}"
done >environment
echo "the cluster is up after $SECONDS s; its logs are in $STATE"
cd home
"$@" <&0 &
wait $!
