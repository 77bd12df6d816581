#!/bin/sh
# Starts the member of this pod. A pod without data takes the place of its former self by
# 'synod member replace', which needs a quorum. It never bootstraps a cluster; setup.sh does that.
set -u
trap 'exit 0' TERM INT
# shellcheck source=cluster-configs/helm/synod/files/origin.sh
. /etc/synod/origin.sh
data=/var/lib/synod/data

# The settings are part of the pod, so a container that restarts keeps them until an upgrade has
# reached this pod.
serve() {
  config=/run/synod/synod.yaml
  printenv SETTINGS | cat - /etc/synod/members.yaml >$config || exit 1
  case ${POD_IPS:-} in
    *:*) set -- "$@" --listen-client '[::]:2379' --listen-peer '[::]:2380' --listen-metrics '[::]:2381' ;;
  esac
  exec synod serve --config $config "$@"
}

has_data() {
  if exists $data/joining/members; then return 0; fi # the node has joined, and a start finishes that
  if exists $data/removed || exists $data/restoring; then return 1; fi
  # A restored directory has a log but no member file yet, as has one that waits for the bootstrap.
  exists $data/members || { exists $data/log && ! exists $data/needs-init; }
}

may_bootstrap() {
  [ -z "${BOOTSTRAPPED:-}" ] && ! exists $data/removed && ! grep -qsx false /etc/synod/bootstrap
}

if [ -n "${STOPPED:-}" ]; then
  echo "$POD runs no member while the variable STOPPED is set, so its data can be copied" >&2
  idle
fi
idle_if_copy

said=
while :; do
  if has_data; then
    serve --node "$POD" --wait-for-init
  fi
  if answer=$(synod member replace "$POD" --endpoints "$SERVICE" 2>&1); then
    echo "$POD has no member data, so it joins under a new id" >&2
    rm -rf $data/joining # an unfinished attempt, whose key may belong to the id that has just ended
    token=$(echo "$answer" | sed -n 's/^synod serve --join \([^ ]*\).*/\1/p')
    serve --join "$token" --name "$POD" --peer "$POD.$DOMAIN:2380" --client "$POD.$DOMAIN:2379"
  fi
  if may_bootstrap; then
    serve --node "$POD" --wait-for-init
  fi
  if [ "$answer" != "$said" ]; then
    said=$answer
    cat >&2 <<END
$POD waits: it has no member data, and cannot join the cluster $NAME.
  $answer
  It joins when a quorum runs and lists this pod; only 'helm upgrade --set replicas=N' changes that list.
  If the volumes of a majority are lost, restore a backup (docs/guide/kubernetes.md).
  A new release with bootstrap=false waits for a restore, too.
END
  fi
  sleep 2 &
  wait $!
done
