#!/bin/sh
# Makes the cluster what the chart's values say. The arguments are steps, each followed by its own
# arguments. Every step may be repeated, and tries until it succeeds.
set -u
trap 'exit 1' TERM INT
# shellcheck source=cluster-configs/helm/synod/files/origin.sh
. /etc/synod/origin.sh
exit_if_copy
export SYNOD_ENDPOINTS="$SERVICE"

retry() {
  until "$@"; do
    sleep 2 &
    wait $!
  done
}

# Runs 'synod' with these arguments, and also succeeds if what they create exists already.
create() {
  answer=$(synod "$@" 2>&1) && return
  case $answer in *"already exists"*) return 0 ;; esac
  echo "$answer" >&2
  return 1
}

# write_record [QUERY] notes in Kubernetes that the cluster exists, so that nothing bootstraps it
# again on empty volumes.
write_record() {
  account=/var/run/secrets/kubernetes.io/serviceaccount
  host=$KUBERNETES_SERVICE_HOST
  case $host in *:*) host="[$host]" ;; esac
  printf 'Authorization: Bearer %s' "$(cat $account/token)" |
    curl -fsS -o /dev/null --max-time 30 --cacert $account/ca.crt -H @- -X PATCH \
      -H 'Content-Type: application/merge-patch+json' \
      -d "{\"data\": {\"bootstrapped\": \"$(date -u +%FT%TZ)\"}}" \
      "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(cat $account/namespace)/configmaps/$NAME-state${1:-}" &&
    return
  echo "the setup waits: it cannot write the ConfigMap $NAME-state, which records the bootstrap;" \
    "check that it and the Role and RoleBinding $NAME-setup exist, and that this pod reaches the API server" >&2
  return 1
}

# A bootstrap that cannot be recorded could happen again, so a dry run of the record comes first.
bootstrap() {
  [ -z "${BOOTSTRAPPED:-}" ] || return 0
  write_record '?dryRun=All' && synod cluster init --endpoints "${SERVICE%%:*}://$NAME-0.$DOMAIN:2379"
}

record() {
  [ -z "${BOOTSTRAPPED:-}" ] || return 0
  synod status && write_record
}

root() {
  if ! status=$(synod auth status -w json); then
    echo "the setup waits until the cluster serves and root can log in with the password in auth.rootSecret;" \
      "a restored cluster has the password of its backup (docs/guide/kubernetes.md)" >&2
    return 1
  fi
  case $status in *'"enabled":true'*) return 0 ;; esac
  # A backup with auth off may still have a user root, whose old password would lock everyone out.
  users=$(synod user list) || return
  if echo "$users" | grep -qx root; then
    synod user delete root || return
  fi
  printenv SYNOD_PASSWORD | create user add root && synod auth enable
}

# user NAME VARIABLE. A new password ends the user's tokens and watches, so an equal one is not set.
user() {
  printenv "$2" | create user add "$1" && create role add "$1" &&
    synod user grant-role "$1" "$1" || return
  answer=$(printenv "$2" | synod user get "$1" --user "$1" --password - 2>&1) && return
  case $answer in
    *"authentication failed"*) printenv "$2" | synod user passwd "$1" ;;
    *) echo "$answer" >&2 && false ;;
  esac
}

# grant NAME ACCESS PREFIX. The schema requires a prefix, so an empty one is meant.
grant() {
  synod role grant-permission --prefix --all -- "$1" "$2" "$3"
}

# row INDEX prints the line of that pod's member in $list, and fails if there is none.
row() {
  echo "$list" | grep "^[0-9][0-9]*  *$NAME-$1 "
}

# shrink COUNT removes the members from that index on, but only while all that stay are healthy.
shrink() {
  for leaving in $(seq 4 -1 "$1"); do
    list=$(synod member list) || return
    row "$leaving" >/dev/null || continue
    for staying in $(seq 0 $(($1 - 1))); do
      if ! row "$staying" | grep -q ' ready  *voter'; then
        echo "$NAME-$leaving is not removed, because $NAME-$staying is not a ready voter" >&2
        return 1
      fi
    done
    synod member remove "$NAME-$leaving" --force || return
  done
}

# grow COUNT invites the missing members. Each pod then replaces its invitation to get a join token.
grow() {
  list=$(synod member list) || return
  for index in $(seq 0 $(($1 - 1))); do
    pod=$NAME-$index
    row "$index" >/dev/null ||
      synod member add --name "$pod" --peer "$pod.$DOMAIN:2380" --client "$pod.$DOMAIN:2379" >/dev/null ||
      return
  done
}

while [ $# -gt 0 ]; do
  case $1 in
    bootstrap | record | root) retry "$1" && shift ;;
    user) retry user "$2" "$3" && shift 3 ;;
    grant) retry grant "$2" "$3" "$4" && shift 4 ;;
    members) retry grow "$2" && retry shrink "$2" && shift 2 ;;
    # The hook must not wait: after Helm has given up, it would remove members of the old release.
    shrink) shrink "$2" || { sleep 5 && shrink "$2"; } || exit 1; shift 2 ;;
    *) echo "setup.sh: unknown step $1" >&2 && exit 2 ;;
  esac
done
