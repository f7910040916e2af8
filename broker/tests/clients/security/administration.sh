# What operators do: rotate keys, manage users and tokens, make mistakes, and secure a cluster.
# shellcheck shell=bash disable=SC2034,SC2154

# bearer NAME: list topics with that token, on the listener that gets its JWKS over HTTPS.
bearer() {
  printf '%s\n' security.protocol=SASL_SSL ssl.truststore.location=ca.pem \
    sasl.mechanism=OAUTHBEARER "sasl.oauthbearer.token.endpoint.url=file:$work/$1.jwt" \
    >bearer.properties
  address=$tls with bearer topic list
}

keys_rotate() {
  echo "the provider is broken" >jwks.json
  fails_with "closed the connection" bearer rotated
  bearer ES256
  cp rotated.json jwks.json
  bearer replaced
  bearer rotated
  fails_with "not in the JWKS" bearer ES256
}

# granted SECRET [OPTION]: list topics with a token from the provider's HTTPS endpoint.
granted() {
  local module="$modules.oauthbearer.OAuthBearerLoginModule required"
  printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=OAUTHBEARER \
    "sasl.oauthbearer.token.endpoint.url=$PROVIDER/token" \
    "sasl.jaas.config=$module clientId=app clientSecret=$1 ${2:-};" >granted.properties
  with granted topic list
}

part_oauth() {
  local algorithm
  for algorithm in {RS,PS}{256,384,512} ES256 ES384 EdDSA; do
    check "a token signed with $algorithm" bearer "$algorithm"
  done
  check "an unsigned token" fails_with "is not signed" bearer none
  check "an expired token" fails_with "has expired" bearer expired
  check "a token of another issuer" fails_with "expected issuer" bearer foreign-issuer
  check "keys survive a failed refresh, and rotate" keys_rotate
  check "a token of kcat, which cannot sign" fails_with "is not signed" timeout 20 kcat -C \
    -t logins -m 2 -b "$plaintext" -X security.protocol=SASL_PLAINTEXT \
    -X sasl.mechanism=OAUTHBEARER -X enable.sasl.oauthbearer.unsecure.jwt=true \
    -X sasl.oauthbearer.config=principal=app
  check "an untrusted provider" fails_with certificate granted app-secret
  check "a wrong client secret" fails_with "401 (invalid_client)" \
    granted wrong-secret ssl.truststore.location=ca.pem
}

part_kerberos() {
  check "bare tokens log in; replayed and damaged tickets do not" \
    /usr/bin/python3 "$here/kerberos_frames.py" "$port"
}

users_are_managed() {
  password_login a,b=c "$(with app user create a,b=c | sed -n 's/^password: //p')" >old.properties
  fails_with CLUSTER_AUTHORIZATION_FAILED with old user list
  fails_with CLUSTER_AUTHORIZATION_FAILED with old user delete app
  fails_with exists with app user create a,b=c
  with app user list --json >out
  count 2 '"user": "a,b=c"' out
  printf '\xef\xbb\xbfnew-secret\r\n' | with app user set-password a,b=c --password-file -
  fails_with "invalid credentials" with old topic list
  password_login a,b=c new-secret >new.properties
  with new topic list
  with app user delete a,b=c
  fails_with "invalid credentials" with new topic list
  fails_with RESOURCE_NOT_FOUND with app user delete a,b=c
}

part_users() { check "ringlane user creates, lists, changes and deletes" users_are_managed; }

# does_not_start TEXT MECHANISM SETTING ...
does_not_start() {
  local settings=("listeners=SASL_PLAINTEXT://127.0.0.1:0" "log.dirs=$work/unused"
    ringlane.metrics.listener= "sasl.enabled.mechanisms=$2" "${@:3}")
  fails_with "$1" timeout 20 "$ringlane" start "${settings[@]/#/--set=}"
  lacks "ready on" out
  lacks -secret out
}

part_startup() {
  local kerberos="com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true"
  check "an unknown mechanism" does_not_start DIGEST-MD5 DIGEST-MD5
  check "PLAIN without users" does_not_start PlainLoginModule PLAIN
  check "a JAAS syntax error" does_not_start "';'" PLAIN \
    "sasl.jaas.config=$modules.plain.PlainLoginModule required user_a=a-secret"
  check "a custom login module" does_not_start example.Ldap PLAIN \
    "sasl.jaas.config=example.Ldap required password=a-secret;"
  check "OAUTHBEARER without keys" does_not_start unsigned OAUTHBEARER
  check "OAUTHBEARER without an issuer" does_not_start expected.issuer OAUTHBEARER \
    "sasl.oauthbearer.jwks.endpoint.url=file:$work/jwks.json"
  check "a missing keytab" does_not_start missing.keytab GSSAPI \
    "sasl.jaas.config=$kerberos keyTab=\"$work/missing.keytab\" principal=\"kafka/localhost\";"
  check "a malformed initial user" does_not_start name=NAME SCRAM-SHA-512 \
    ringlane.sasl.scram.initial.users=admin:a-secret
}

# tool LOGIN NAME ARGUMENTS ...
tool() {
  JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 timeout 120 "$stock_kafka" tool \
    "${@:2}" --bootstrap-server "$plaintext" --command-config "$1.properties"
}

configs_tool() {
  local user=(tool app configs --entity-type users --entity-name etl)
  "${user[@]}" --alter --add-config \
    'SCRAM-SHA-256=[iterations=8192,password=etl-secret],SCRAM-SHA-512=[password=etl-secret]'
  password_login etl etl-secret >etl.properties
  with etl topic list
  "${user[@]}" --describe >out
  has SCRAM-SHA-256=iterations=8192 out
  "${user[@]}" --alter --delete-config SCRAM-SHA-512
  fails_with "invalid credentials" with etl topic list
}

tokens_tool() {
  local id hmac tokens=(tool app delegation-tokens)
  "${tokens[@]}" --create --max-life-time-period -1 --renewer-principal User:etl >out
  read -r id hmac _ < <(grep '== ' out)
  password_login "$id" "$hmac" tokenauth=true >token.properties
  tool token topics --list >out
  has logins out
  fails_with UnsupportedByAuthentication tool token delegation-tokens --describe
  "${tokens[@]}" --renew --renew-time-period -1 --hmac "$hmac"
  "${tokens[@]}" --describe --owner-principal User:app >out
  has "$hmac" out
  "${tokens[@]}" --expire --expiry-time-period -1 --hmac "$hmac"
  fails_with "invalid credentials" with token topic list
}

part_tools() {
  fetch_kafka
  check "kafka-configs manages SCRAM credentials" configs_tool
  check "kafka-delegation-tokens creates, renews, describes and expires" tokens_tool
}

replicates() {
  local address=localhost:$((port + 6))
  with app topic create copies --replication-factor 3 --config min.insync.replicas=3
  with app produce copies <<<record
}

# Replaces the single broker, so it runs last.
part_cluster() {
  local mechanism node voters=""
  for node in 1 2 3; do voters+=,$node@localhost:$((port + 8 + node)); done
  for mechanism in PLAIN SCRAM-SHA-512 OAUTHBEARER GSSAPI; do
    stop_brokers
    rm -rf "$work"/data*
    for node in 1 2 3; do
      launch "${secured[@]}" "node.id=$node" "log.dirs=$work/data-$node" \
        "listeners=CLEAR://localhost:$((port + 5 + node)),RAFT://localhost:$((port + 8 + node))" \
        listener.security.protocol.map=CLEAR:SASL_PLAINTEXT,RAFT:SASL_SSL \
        controller.listener.names=RAFT "controller.quorum.voters=${voters:1}" \
        sasl.mechanism.{inter.broker,controller}".protocol=$mechanism" \
        "ringlane.sasl.jaas.file=$work/jaas.conf"
    done
    wait_until 60 "three brokers are ready" brokers_are_ready
    check "a new cluster whose nodes log in with $mechanism replicates" replicates
  done
}
