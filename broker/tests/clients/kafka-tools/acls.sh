# kafka-acls and `ringlane acl` manage the same ACLs, and Java's clients obey them. It needs a
# broker of its own. Its variables are those of `run`.
# shellcheck shell=bash disable=SC2154

acl() {
  "${RINGLANE:-${CARGO_TARGET_DIR:-$root/target}/release/ringlane}" acl "$@" \
    --bootstrap "$bootstrap" >"$out" 2>&1
}

both_tools_agree() {
  tool acls --add --allow-principal User:app --allow-host 10.0.0.0/8 --consumer \
    --topic shop. --group shop. --resource-pattern-type prefixed
  acl list --principal app
  count 3 10.0.0.0/8 "$out"
  acl deny app --operation read --topic shop.cards
  tool acls --list --topic shop.cards --resource-pattern-type match
  has "principal=User:app, host=*, operation=READ, permissionType=DENY" "$out"
  count 2 permissionType=ALLOW "$out"
}

explain_names_the_rule() {
  acl explain app read --topic shop.orders --host 10.1.2.3
  has 'Allow User:app from 10.0.0.0/8 Read on Topic "shop." (prefixed)' "$out"
  refuses acl explain app read --topic shop.cards --host 10.1.2.3
  has 'Deny User:app from * Read on Topic "shop.cards"' "$out"
  refuses acl explain app read --topic shop.orders
  has "add --host" "$out"
  acl explain root read --topic shop.cards --json
  has '"rule": "super.users"' "$out"
  acl explain app delete --topic shop.cards
  has "the permission is on the cluster" "$out"
  acl explain app read --topic other
  has allow.everyone.if.no.acl.found "$out"
}

mistakes_change_nothing() {
  refuses acl deny app --operation read --topic 'shop*'
  refuses acl deny app --operation read --topic shop --host localhost
  refuses acl deny user:app --operation read --topic shop
  refuses acl allow app --operation write --group shop
  refuses acl deny app --operation read --group 'shop*'
  refuses acl delete
  refuses acl delete --topic shop.
  acl delete --principal app --dry-run
  acl list --json
  count 4 '"principal"' "$out"
}

a_producer_needs_write() {
  tool console-producer --topic shop.orders <<<one || true
  has TopicAuthorizationException "$out"
  acl allow ANONYMOUS --producer --topic shop.orders
  tool console-producer --topic shop.orders <<<two
  lacks Exception "$out"
}

both_tools_delete() {
  tool acls --remove --force --topic shop.orders --resource-pattern-type match
  acl delete --principal app
  has "deleted 2 ACL" "$out"
  acl list --json
  has "[]" "$out"
}

ip_quota() {
  tool configs --alter --ip 127.0.0.1 --add-config connection_creation_rate=500
  tool configs --describe --entity-type ips
  has "ip '127.0.0.1' are connection_creation_rate=500.0" "$out"
}

if [[ -z ${KAFKA_BOOTSTRAP:-} ]]; then
  stop_brokers
  start_broker "log.dirs=$work/acls" super.users=User:root allow.everyone.if.no.acl.found=true \
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
  check "kafka-acls and ringlane acl see each other's ACLs" both_tools_agree
  check "ringlane acl explain names the deciding rule" explain_names_the_rule
  check "ringlane acl refuses ACLs that would have no effect" mistakes_change_nothing
  check "a producer needs Write" a_producer_needs_write
  check "both tools delete ACLs" both_tools_delete
  check "kafka-configs sets a connection rate" ip_quota
fi
