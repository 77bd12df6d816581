#!/bin/sh
# preflight.sh CHECKS REPLICAS runs with the new image and values before an upgrade or a rollback
# changes anything. /etc/synod still holds the files of the running release.
set -u
trap 'exit 1' TERM INT
checks=$1 replicas=$2

refuse() {
  echo "Nothing was changed, because $*" >&2
  exit 1
}

# Ends the job if no node could start with the settings. Fails if the cluster has a problem.
check_settings() {
  report=$(printf '%s\n%s\n' "$SETTINGS" "$MEMBERS" | synod serve --config /dev/stdin --check 2>&1)
  code=$?
  # The probes use no TLS, so such a certificate would reach every pod and lock out the clients.
  case $report in
    *" is not valid for "*", its client address"*) refuse "the certificate in tls.secret must name *.$DOMAIN." ;;
  esac
  [ $code -gt 1 ] || return $code
  echo "$report" >&2
  refuse "the members could not start with the new 'config' and 'tls' values."
}

# Kubernetes replaces the last pod first, and goes on only when that one is ready. So the last pod
# may be down, which lets a rollback end a rollout that is stuck there.
check_pods() {
  for index in $(seq 0 $((replicas < REPLICAS_BEFORE ? replicas - 1 : REPLICAS_BEFORE - 2))); do
    if ! answer=$(curl -fsS --noproxy '*' --max-time 5 "http://$NAME-$index.$DOMAIN:2381/readyz" 2>&1); then
      report="$NAME-$index is not a ready voter: $answer"
      return 1
    fi
  done
}

# The pauses outlast the usual DNS cache of 30 s, which may hold the old address of a restarted pod.
check_health() {
  for pause in 0 5 10 20; do
    sleep $pause
    check_settings && check_pods && return
  done
  echo "$report" >&2
  refuse "of the problem above. If the cluster is unhealthy and this change repairs it," \
    "add '--set preflight=config' to the upgrade, or '--no-hooks' to the rollback."
}

# Argo CD also runs this hook before the first install, when the Secrets may not exist yet.
[ -n "${REPLICAS_BEFORE:-}" ] || exit 0

if [ "$checks" != none ]; then
  [ -z "${SYNOD_USER:-}" ] || [ -n "${SYNOD_PASSWORD:-}" ] ||
    refuse "the Secret in auth.rootSecret is missing, or has no 'password'."
  for file in ${SYNOD_CACERT:-} ${SYNOD_CERT:-} ${SYNOD_KEY:-}; do
    [ -s "$file" ] || refuse "a Secret in 'tls' is missing, or does not provide $file."
  done
  if [ "$checks" = all ] && [ -n "${BOOTSTRAPPED:-}" ]; then check_health; else check_settings; fi
  echo "$report"
fi

# Members must leave the cluster before their pods stop.
[ "$REPLICAS_BEFORE" -le "$replicas" ] || exec sh /etc/synod/setup.sh shrink "$replicas"
