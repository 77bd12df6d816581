#!/bin/sh
# Runs before Kubernetes stops a member, which serves on meanwhile.
# shellcheck source=cluster-configs/helm/synod/files/origin.sh
. /etc/synod/origin.sh
if pod_is_copy; then exit 0; fi

# The Service needs a moment to stop sending new connections here.
sleep 5

# In a rolling upgrade, the pod before this one came back at another address, and a peer may still
# have the old address in its DNS cache. This member must not leave until all links work again.
deadline=$(($(date +%s) + 40))
while [ "$(date +%s)" -lt $deadline ]; do
  synod why --endpoints "$SERVICE"
  [ $? -eq 1 ] || break # 1 means that the cluster has a problem
  sleep 1
done
