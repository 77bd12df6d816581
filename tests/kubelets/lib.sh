# shellcheck shell=bash
# What the scripts of this folder share: paths, waiting, containment, and switching nodes on and off.
HERE=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
ROOT=${HERE%/tests/kubelets}
STATE=$ROOT/build/kubelets
UNSHARE=(unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc)

fail() {
  echo "$*" >&2
  exit 1
}

# start NAME COMMAND... runs a server, with its output in NAME.log.
start() { "${@:2}" >>"$1.log" 2>&1 </dev/null & }

# await SECONDS COMMAND... repeats the command until it succeeds.
await() {
  local end=$((SECONDS + $1)) output
  until output=$("${@:2}" 2>&1); do
    if [ $SECONDS -ge $end ]; then
      echo "timed out: ${*:2}: $output" >&2
      return 1
    fi
    sleep 2
  done
}

# cgroups_of PID prints the folders of its cgroups.
cgroups_of() { awk -F: '$2 { sub("name=", "", $2); print "/sys/fs/cgroup/" $2 $3 }' "/proc/$1/cgroup"; }

# New cgroups lie below the caller's own, so its limits still apply.
enter_cgroups() {
  for dir in $(cgroups_of self); do
    mkdir -p "$dir/$1"
    for file in cpuset.cpus cpuset.mems; do [ ! -e "$dir/$file" ] || cat "$dir/$file" >"$dir/$1/$file"; done
    echo $BASHPID >"$dir/$1/cgroup.procs"
  done
}

# In new namespaces: shows only our own cgroups, and makes /sys and every sysctl outside net.* read-only.
contain() {
  [ $$ = 1 ] || exit 1
  hostname "$1"; ip link set lo up
  mount -t tmpfs run /run
  umount -l /sys; mount -t sysfs -o ro sys /sys; mount -t tmpfs cgroups /sys/fs/cgroup
  cut -d: -f2 /proc/self/cgroup | grep . | while read -r name; do
    mkdir "/sys/fs/cgroup/${name#name=}"; mount -t cgroup -o "${name/name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
  done
  mount --bind /proc/sys /proc/sys; mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,ro /proc/sys
  mount --bind /dev/null /dev/kmsg
  printf 'nameserver 10.99.0.254\nsearch cluster.local\noptions ndots:5\n' >/run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf
}

# There is no default route.
routes() {
  for peer in 1 2 3 4 5; do [ $peer = "$1" ] || ip route add 10.244.$peer.0/24 via 10.99.0.$peer; done
  ip route add 10.96.0.0/24 dev lan
}
start_proxy() { start proxy kube-proxy --kubeconfig "$KUBECONFIG" --hostname-override "$1" --conntrack-max-per-core 0 --oom-score-adj 0; }

# node_up N boots node nN, 1 to 5, with the disk it had. node_off N unplugs it, and kills all its processes.
node_up() {
  mkdir -p "$STATE/n$1"
  (enter_cgroups "n$1"; exec "${UNSHARE[@]}" "$HERE/node.sh" "$1") >>"$STATE/n$1/node.log" 2>&1 </dev/null &
  echo $! >"$STATE/n$1/pid"; disown
  await 20 test ! /proc/$!/ns/net -ef /proc/self/ns/net
  ip link add "n$1" master lan up type veth peer name lan address "02:00:00:00:00:0$1" netns $!
}
node_off() { ip link del "n$1"; kill -9 "$(cat "$STATE/n$1/pid")"; }
