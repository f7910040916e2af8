#!/bin/bash
# Copies a label of the pod's node to /run/rack/name. The downward API has no node labels.
set -euo pipefail
node=$(bash /etc/ringlane/api.sh GET "/api/v1/nodes/$NODE_NAME")
labels=${node#*'"labels":{'}
labels=${labels%%\}*}
if [[ ! $labels =~ \""$NODE_LABEL"\":\"([^\"]+)\" ]]; then
  echo "the node $NODE_NAME has no label $NODE_LABEL: add it, or change rack.nodeLabel" >&2
  exit 1
fi
echo "${BASH_REMATCH[1]}" >/run/rack/name
