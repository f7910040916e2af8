# Starts a KDC, an identity provider, and a broker that offers every mechanism.
# shellcheck shell=bash disable=SC2034,SC2154
here=$clients/security
ringlane=${RINGLANE:-${CARGO_TARGET_DIR:-$root/target}/release/ringlane}
python=$cache/security/bin/python
stock_kafka=$clients/kafka-tools/stock-kafka
modules=org.apache.kafka.common.security
export PATH=$PATH:/usr/sbin no_proxy=localhost,127.0.0.1
export KRB5_CONFIG=$work/krb5.conf KRB5_KDC_PROFILE=$work/krb5.conf
export KRB5CCNAME=FILE:$work/tickets KRB5RCACHEDIR=$work

set_up() {
  ringlane=$(realpath "$ringlane")
  RINGLANE=$ringlane
  cd "$work" || exit
  install_python
  port=$(PYTHONPATH=$root/broker/tests python3 -B -c 'import harness; print(harness.free_port(13))')
  plaintext=localhost:$port tls=localhost:$((port + 1)) expiring=localhost:$((port + 2))
  provider_http=http://localhost:$((port + 3))
  export PROVIDER=https://localhost:$((port + 4))
  make_certificates 2>openssl.log
  start_kdc $((port + 5))
  serve "$python" "$here/provider.py" $((port + 3)) $((port + 4))
  wait_until 30 "the identity provider is ready" test -e ready
  start_secured_broker
}

install_python() {
  cmp -s "$here/requirements.txt" "$cache/security/installed" && return
  python3 -m venv --clear "$cache/security"
  "$python" -m pip install --quiet --disable-pip-version-check -r "$here/requirements.txt"
  cp "$here/requirements.txt" "$cache/security/installed"
}

fetch_kafka() { "$stock_kafka" have || "$stock_kafka" fetch; }

# serve COMMAND ...: run a server until this script ends.
serve() { setpriv --pdeathsig TERM "$@" >>servers.log 2>&1 & }

make_certificates() {
  local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  "${new[@]}" -subj /CN=test-ca -keyout ca.key -out ca.pem
  "${new[@]}" -subj /CN=localhost -keyout server.key -out server.crt -CA ca.pem -CAkey ca.key \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost,IP:127.0.0.1
  cat server.key server.crt >server.pem
}

start_kdc() {
  local principal
  cat >krb5.conf <<END
[libdefaults]
  default_realm = RINGLANE.TEST
  dns_lookup_kdc = false
  dns_lookup_realm = false
  dns_canonicalize_hostname = false
  qualify_shortname = ""
  rdns = false
[realms]
  RINGLANE.TEST = {
    kdc = 127.0.0.1:$1
    kdc_listen = 127.0.0.1:$1
    kdc_tcp_listen = 127.0.0.1:$1
    database_name = $work/principals
    key_stash_file = $work/stash
  }
END
  kdb5_util create -s -P "$(openssl rand -hex 16)" >>servers.log
  for principal in kafka/localhost other/localhost svc-app; do
    kadmin.local addprinc -randkey "$principal"
    kadmin.local ktadd -k "$work/${principal%/*}.keytab" "$principal" >>servers.log
  done
  serve krb5kdc -n
  wait_until 10 "the KDC is ready" kinit -k -t svc-app.keytab svc-app 2>>servers.log
}

# Only the super users may do anything, so a successful request also proves the principal. The
# three listeners get their JWKS from a file, over HTTPS and over HTTP.
start_secured_broker() {
  cat >jaas.conf <<END
KafkaServer {
  $modules.plain.PlainLoginModule required
    username="kafka" password="kafka-secret" user_kafka="kafka-secret" user_app="app-secret";
  $modules.oauthbearer.OAuthBearerLoginModule required
    clientId="app" clientSecret="app-secret" ssl.truststore.location="$work/ca.pem";
  com.sun.security.auth.module.Krb5LoginModule required
    useKeyTab=true storeKey=true keyTab="$work/kafka.keytab" principal="kafka/localhost";
};
END
  local app='[name=app,password=app-secret]' jwks=sasl.oauthbearer.jwks.endpoint.url
  secured=(
    ringlane.metrics.listener= ringlane.durable=false
    "ssl.keystore.location=$work/server.pem" "ssl.truststore.location=$work/ca.pem"
    "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER,GSSAPI"
    "ringlane.sasl.scram.initial.users=SCRAM-SHA-256=$app,SCRAM-SHA-512=$app"
    "sasl.kerberos.principal.to.local.rules=RULE:[1:\$1](svc-.*)s/svc-//,DEFAULT"
    "$jwks=file://$work/jwks.json" "sasl.oauthbearer.token.endpoint.url=$PROVIDER/token"
    sasl.oauthbearer.expected.issuer=provider sasl.oauthbearer.expected.audience=kafka
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    "super.users=User:kafka;User:app" delegation.token.secret.key=token-secret
  )
  KAFKA_OPTS=-Djava.security.auth.login.config=$work/jaas.conf launch "${secured[@]}" \
    "listeners=CLEAR://$plaintext,TLS://$tls,EXPIRING://$expiring" "log.dirs=$work/data" \
    listener.security.protocol.map=CLEAR:SASL_PLAINTEXT,TLS:SASL_SSL,EXPIRING:SASL_PLAINTEXT \
    inter.broker.listener.name=CLEAR sasl.mechanism.inter.broker.protocol=PLAIN \
    "listener.name.tls.oauthbearer.$jwks=$PROVIDER/jwks" \
    "listener.name.expiring.$jwks=$provider_http/jwks" \
    listener.name.expiring.sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER \
    listener.name.expiring.connections.max.reauth.ms=2000 \
    "ringlane.metrics.listener=127.0.0.1:$((port + 12))"
  wait_until 30 "the broker is ready" brokers_are_ready
  password_login app app-secret >app.properties
  with app topic create logins >/dev/null
}

# password_login USER PASSWORD [OPTION]: print the client properties of a SCRAM login.
password_login() {
  printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512
  echo "sasl.jaas.config=$modules.scram.ScramLoginModule required" \
    "username=\"$1\" password=\"$2\" ${3:-};"
}

# with NAME ARGUMENTS ...: run ringlane with NAME.properties, against `address` if that is set.
with() {
  "$ringlane" "${@:2}" --command-config "$1.properties" --bootstrap "${address:-$plaintext}" \
    --timeout 20
}

# fails_with TEXT COMMAND ...
fails_with() {
  refuses "${@:2}" >out 2>&1 || { cat out; return 1; }
  has "$1" out
}
