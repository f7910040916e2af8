#!/bin/bash
# roll.sh [OPTION]...: replaces the pods that differ from the StatefulSet's template, at the pace of
# `ringlane cluster restart`, which gets the options. That command calls `roll.sh replace ID`.
set -euo pipefail
pods=/api/v1/namespaces/$NAMESPACE/pods/$STATEFUL_SET

api() { bash /etc/ringlane/api.sh "$@"; }

# field NAME JSON: prints the first value of that name.
field() { [[ $2 =~ \"$1\":\"?([^\",\}]*) ]] && echo "${BASH_REMATCH[1]}"; }

# eventually WHAT COMMAND ...: repeats the command for ten minutes at most.
eventually() {
  local deadline=$((SECONDS + 600))
  until "${@:2}"; do
    ((SECONDS < deadline)) || { echo "gave up waiting until $1" >&2 && exit 1; }
    sleep 1
  done
}

# Sets `revision`, once the controller has seen the latest template.
read_revision() {
  local set
  set=$(api GET "/apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFUL_SET") &&
    [[ $(field generation "$set") == "$(field observedGeneration "$set")" ]] &&
    revision=$(field updateRevision "$set")
}

# Sets `pod`. It fails between the deletion of a pod and its replacement.
read_pod() { pod=$(api GET "$pods-$1"); }

is_current() { [[ $(field controller-revision-hash "$pod") == "$revision" ]]; }

is_ready() { tr '{' '\n' <<<"$pod" | grep '"type":"Ready"' | grep '"status":"True"' >/dev/null; }

is_replaced() { read_pod "$1" 2>/dev/null && [[ $(field uid "$pod") != "$2" ]]; }

replace() {
  echo "deleting the pod $STATEFUL_SET-$1"
  eventually "pod $1 exists" read_pod "$1"
  api DELETE "$pods-$1" >/dev/null
  eventually "pod $1 is replaced" is_replaced "$1" "$(field uid "$pod")"
}

if [[ ${1:-} == replace ]]; then
  replace "$2"
  exit
fi

eventually "the StatefulSet has a revision" read_revision
outdated=() unready=()
for ((id = REPLICAS - 1; id >= 0; id--)); do
  eventually "pod $id exists" read_pod "$id"
  ! is_current || continue
  outdated+=("$id")
  is_ready || unready+=("$id")
done
if ((${#outdated[@]} == 0)); then
  echo "all pods are up to date"
  exit
fi

# `cluster restart` needs a controller, and knows only registered brokers.
status=$(ringlane cluster status --json | tr -d ' \n') || status=
registered=$(tr '{' '\n' <<<"$status" | grep '"leaders":') || true
[[ $(field active "$status") == [0-9]* ]] || registered=
nodes=()
for id in "${outdated[@]}"; do
  if [[ " ${unready[*]} " == *" $id "* && ! $registered =~ \"id\":${id}[,\}] ]]; then
    replace "$id"
  else
    nodes+=("$id")
  fi
done
((${#nodes[@]} > 0)) || exit 0

# An attempt that was interrupted may have left a broker in maintenance.
if [[ $status =~ \"in_maintenance\":\[([0-9,]+) ]]; then
  for id in ${BASH_REMATCH[1]//,/ }; do
    [[ " ${nodes[*]} " == *" $id "* ]] || nodes+=("$id")
  done
fi
IFS=,
exec ringlane cluster restart --dead-first --nodes "${nodes[*]}" "$@" \
  --command "bash /etc/ringlane/roll.sh replace \$RINGLANE_NODE_ID"
