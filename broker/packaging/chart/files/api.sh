#!/bin/bash
# api.sh METHOD PATH [QUERY]: calls the Kubernetes API as the pod's service account, and prints
# compact JSON.
set -euo pipefail
host=$KUBERNETES_SERVICE_HOST
[[ $host != *:* ]] || host=[$host]

# The header goes through a pipe, so that the token is in no process's arguments.
echo "Authorization: Bearer $(</run/api/token)" |
  curl --fail --silent --show-error --max-time 30 --cacert /run/api/ca.crt --header @- \
    --request "$1" "https://$host:$KUBERNETES_SERVICE_PORT$2?pretty=false${3:+&$3}"
