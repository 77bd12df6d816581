#!/bin/sh
# Starts the member of this pod. A pod without data takes the place of its former self by
# 'synod member replace', which needs a quorum. It never bootstraps a cluster; setup.sh does that.
set -u
trap 'exit 0' TERM INT
data=/var/lib/synod/data

serve() {
  exec synod serve --config /etc/synod/synod.yaml "$@"
}

has_data() {
  [ ! -e $data/joining/members ] || return 0 # the node has joined, and a start finishes that
  [ ! -e $data/removed ] && [ ! -e $data/restoring ] || return 1
  # A restored directory has a log but no member file yet, as has one that waits for the bootstrap.
  [ -e $data/members ] || { [ -e $data/log ] && [ ! -e $data/needs-init ]; }
}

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
  if [ -z "${BOOTSTRAPPED:-}" ] && [ ! -e $data/removed ]; then
    serve --node "$POD" --wait-for-init
  fi
  if [ "$answer" != "$said" ]; then
    said=$answer
    cat >&2 <<END
$POD waits: it has no member data, and cannot join the cluster $NAME.
  $answer
  It joins when a quorum runs and lists this pod; only 'helm upgrade --set replicas=N' changes that list.
  If the volumes of a majority are lost, restore a backup (docs/guide/kubernetes.md).
END
  fi
  sleep 2 &
  wait $!
done
