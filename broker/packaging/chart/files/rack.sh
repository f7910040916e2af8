#!/bin/bash
# Copies a label of the pod's node to /run/rack/name. The downward API has no node labels.
set -euo pipefail
host=$KUBERNETES_SERVICE_HOST
[[ $host != *:* ]] || host=[$host]

# The header goes through a pipe, so that the token is in no process's arguments.
node=$(echo "Authorization: Bearer $(</run/api/token)" |
  curl --fail --silent --show-error --max-time 30 --cacert /run/api/ca.crt --header @- \
    "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$NODE_NAME?pretty=false")
labels=${node#*'"labels":{'}
labels=${labels%%\}*}
if [[ ! $labels =~ \""$NODE_LABEL"\":\"([^\"]+)\" ]]; then
  echo "the node $NODE_NAME has no label $NODE_LABEL: add it, or change rack.nodeLabel" >&2
  exit 1
fi
echo "${BASH_REMATCH[1]}" >/run/rack/name
