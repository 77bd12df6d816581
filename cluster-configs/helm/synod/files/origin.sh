# shellcheck shell=sh
# Keeps a copy of a pod or a volume from acting on the original, whose addresses and keys it has.
#
# DOMAIN names the release and the namespace in which this pod runs. ORIGIN is the domain for which
# Helm rendered the pod, and the file 'origin' holds the domain in which the volume was first used.
# Pods and volumes of charts before 1.7.0 have no origin, and are never taken for copies.

pod_is_copy() {
  [ "${ORIGIN:-$DOMAIN}" != "$DOMAIN" ]
}

# explain_copy WHAT ITS_ORIGIN
explain_copy() {
  echo "This pod does nothing, because $1 is a copy: it belongs to $2, not to $DOMAIN." \
    "To copy a cluster, save a backup of the original, and restore it into a new release." \
    "If the original is gone, see 'Copies of a cluster' in docs/guide/kubernetes.md." >&2
}

# A pod cannot tell a copy of its namespace from a first install that was rendered for another one.
explain_other_namespace() {
  echo "If this is a first install, it was rendered for the wrong namespace: delete what you have applied in '$NAMESPACE'," \
    "and apply the output of 'helm template --namespace $NAMESPACE'. Otherwise:" >&2
  explain_copy it "$ORIGIN"
}

# Keeps the container up and unready until it is stopped, so that its files can be copied.
idle() {
  trap 'exit 0' TERM INT
  sleep infinity &
  wait $!
  exit
}

# Ends a job or a hook whose pod is a copy.
exit_if_copy() {
  if pod_is_copy; then
    explain_other_namespace
    exit 1
  fi
}

# exists PATH is like 'test -e', but an error of the volume ends the container, which Kubernetes restarts.
exists() {
  stat_output=$(LC_ALL=C stat -L "$1" 2>&1) && return
  case $stat_output in *"No such file or directory" | *"Not a directory") return 1 ;; esac
  echo "This pod cannot read its volume: $stat_output" >&2
  exit 1
}

# Returns only if neither the pod nor its volume is a copy. A volume without an origin gets one.
idle_if_copy() {
  if pod_is_copy; then
    explain_other_namespace
    idle
  fi
  origin_file=/var/lib/synod/origin
  volume_origin=
  if exists $origin_file; then
    # A zeroed block or an editor's line ending must not make the volume a copy.
    volume_origin=$(tr -cd 'a-z0-9.-' <$origin_file) || exit 1
  fi
  if [ -n "$volume_origin" ]; then
    if [ "$volume_origin" != "$DOMAIN" ]; then
      explain_copy "its volume" "$volume_origin"
      idle
    fi
    return
  fi
  # Half a name would refuse the next start, so the file is renamed into place. A full volume must still start.
  echo "$DOMAIN" >$origin_file.new && sync $origin_file.new && mv $origin_file.new $origin_file &&
    sync /var/lib/synod && return
  echo "warning: cannot write $origin_file, so a clone of this volume would not be refused" >&2
}
