# kafka-groups, kafka-consumer-groups, kafka-share-groups and `ringlane group` on a consumer group
# and a share group. broker/tests/streams/run covers kafka-streams-groups.
# Its variables are those of `run`.
# shellcheck shell=bash disable=SC2154

jobs=$topic-jobs readers=$group-readers workers=$group-workers
own() {
  "${RINGLANE:-${CARGO_TARGET_DIR:-$root/target}/release/ringlane}" "$@" --bootstrap "$bootstrap"
}

group_settings() {
  tool configs --alter --group "$workers" --add-config share.auto.offset.reset=earliest
  tool configs --describe --entity-type groups
  has DYNAMIC_GROUP_CONFIG:share.auto.offset.reset=earliest "$out"
  own group config "$workers" | grep -E '^share.auto.offset.reset +earliest +group'
}

group_types() {
  own topic create "$jobs" --partitions 1
  seq 5 | own produce "$jobs"
  tool console-consumer --topic "$jobs" --group "$readers" --from-beginning --max-messages 5 \
    --command-property group.protocol=consumer
  tool console-share-consumer --topic "$jobs" --group "$workers" --max-messages 5
  tool groups --list
  grep -E "^$readers +Consumer +consumer" "$out"
  grep -E "^$workers +Share +share" "$out"
  own group list --type share >"$out"
  has "$workers" "$out"
  lacks "$readers" "$out"
}

# administer TOOL GROUP
administer() {
  own group describe "$2" | grep -E "^$jobs +0 +5 +5 +0 "
  own group reset "$2" --to 2
  tool "$1" --describe --group "$2"
  grep -E "^$2 +$jobs +0 +2 " "$out"
  tool "$1" --reset-offsets --group "$2" --topic "$jobs" --to-earliest --execute
  own group describe "$2" | grep -E "^$jobs +0 +0 +5 +5 "
  own group delete-offsets "$2" --topic "$jobs"
  own group describe "$2" >"$out"
  lacks "$jobs" "$out"
  tool "$1" --delete --group "$2"
  has "was successful" "$out"
}

check "set and describe a group's settings" group_settings
check "list groups with their types" group_types
check "describe, reset and delete a consumer group" administer consumer-groups "$readers"
check "describe, reset and delete a share group" administer share-groups "$workers"
