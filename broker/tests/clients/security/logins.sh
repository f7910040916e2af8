# Every client logs in with every mechanism that it has.
#
# A client reads lines of `ADDRESS PROTOCOL MECHANISM SECRET SECONDS`. For each it logs in as `app`,
# produces to `logins` for that long (once at least), and prints one line: `ok`, or its error.
# SECRET is the password, the name of a token of provider.py, or the Kerberos service.
# shellcheck shell=bash disable=SC2154
passwords="PLAIN SCRAM-SHA-256 SCRAM-SHA-512"

# cases MECHANISMS: print those lines, each followed by the expected result.
cases() {
  local mechanism valid invalid
  for mechanism in $1; do
    case $mechanism in
      GSSAPI) valid=kafka invalid=other ;;
      OAUTHBEARER) valid=app-secret invalid=foreign-audience ;;
      *) valid=app-secret invalid=wrong-secret ;;
    esac
    echo "$plaintext SASL_PLAINTEXT $mechanism $valid 0 ok"
    echo "$tls SASL_SSL $mechanism $valid 0 ok"
    echo "$tls SASL_SSL $mechanism $invalid 0 rejected"
  done
  echo "$expiring SASL_PLAINTEXT PLAIN app-secret 0 unsupported"
  [[ -z ${reauthenticates:-} ]] || echo "$expiring SASL_PLAINTEXT SCRAM-SHA-512 app-secret 3 ok"
}

# logins MECHANISMS REJECTED UNSUPPORTED COMMAND ...: the two patterns are the client's words for
# SASL_AUTHENTICATION_FAILED and UNSUPPORTED_SASL_MECHANISM.
logins() {
  local -A patterns=([ok]='^ok$' [rejected]=$2 [unsupported]=$3)
  local protocol mechanism seconds expected result title before
  before=$(reauthentications)
  cases "$1" >cases.txt
  cut -d' ' -f1-5 cases.txt | "${@:4}" >results.txt 2>client.log || tail -20 client.log
  while read -r _ protocol mechanism _ seconds expected result; do
    title="$mechanism over $protocol: $expected"
    ((seconds == 0)) || title="produces for longer than its session lasts"
    check "$title" matches "${patterns[$expected]}" "$result"
  done < <(paste cases.txt results.txt)
  [[ -n ${reauthenticates:-} ]] || return 0
  check "re-authenticated" test "$(reauthentications)" -gt "$before"
}

reauthentications() {
  curl -sS "http://127.0.0.1:$((port + 12))/metrics" |
    awk '/^ringlane_sasl_reauthentications_total/ { sum += $NF } END { print sum + 0 }'
}

matches() { [[ $2 =~ $1 ]] || { echo "expected /$1/ in: $2"; return 1; }; }

# each_case COMMAND: a client that runs COMMAND once per line, with librdkafka's properties.
each_case() {
  local address protocol mechanism secret
  while read -r address protocol mechanism secret _; do
    {
      printf '%s\n' "security.protocol=$protocol" "sasl.mechanism=$mechanism" ssl.ca.location=ca.pem
      case $mechanism in
        GSSAPI) printf 'sasl.kerberos.%s\n' "service.name=$secret" min.time.before.relogin=0 ;;
        OAUTHBEARER) printf 'sasl.oauthbearer.%s\n' method=oidc client.id=app \
          "client.secret=$secret" "token.endpoint.url=$provider_http/token" ;;
        *) printf '%s\n' sasl.username=app "sasl.password=$secret" ;;
      esac
    } >case.properties
    if "$1" <<<record >out 2>&1; then echo ok; else paste -s out; fi
  done
}

produce_with_ringlane() { with case produce logins; }
produce_with_kcat() { timeout 20 kcat -F case.properties -b "$address" -P -t logins; }

part_ringlane() {
  logins "$passwords OAUTHBEARER GSSAPI" 'Authentication failed|audience' 'offers SCRAM' \
    each_case produce_with_ringlane
}

# Debian 12 has librdkafka 2.0.2, which repeats its SCRAM nonce.
part_kcat() {
  logins "$passwords GSSAPI" 'SASL authentication error' 'Unsupported SASL mechanism' \
    each_case produce_with_kcat
}

# The wheel is built without GSSAPI.
part_librdkafka() {
  reauthenticates=1 logins "$passwords OAUTHBEARER" '_AUTHENTICATION.*SASL authentication error' \
    'Unsupported SASL mechanism' timeout 120 "$python" "$here/with_librdkafka.py"
}

# Debian's Python has the gssapi module, which pip would have to compile.
part_kafka_python() {
  local packages=("$cache"/security/lib/python*/site-packages)
  PYTHONPATH=${packages[0]} reauthenticates=1 logins "$passwords OAUTHBEARER GSSAPI" \
    SaslAuthenticationFailed UnsupportedSaslMechanism \
    timeout 120 /usr/bin/python3 "$here/with_kafka_python.py"
}

# Uses the jars of Kafka's tools, which include the libraries that an OAuth login needs.
part_java() {
  fetch_kafka
  local all=("${STOCK_KAFKA_HOME:-$HOME/.cache/stock-kafka}"/libs-*)
  local jars=${all[-1]}
  reauthenticates=1 logins "$passwords OAUTHBEARER GSSAPI" SaslAuthenticationException \
    UnsupportedSaslMechanismException timeout 180 java -Xmx256M -XX:TieredStopAtLevel=1 \
    -XX:+UseSerialGC -Djava.security.krb5.conf="$KRB5_CONFIG" -Dlog4j2.level=OFF -cp "$jars/*" \
    "$here/Logins.java"
}

part_franz_go() {
  go build -C "$here/franz-go" -o "$cache/security-franz-go" .
  reauthenticates=1 logins "$passwords OAUTHBEARER GSSAPI" SASL_AUTHENTICATION_FAILED \
    UNSUPPORTED_SASL_MECHANISM timeout 120 "$cache/security-franz-go"
}

part_kafkajs() {
  cp "$clients"/transactions/kafkajs/package*.json .
  npm ci --silent
  NODE_PATH=$work/node_modules reauthenticates=1 logins "$passwords OAUTHBEARER" \
    KafkaJSSASLAuthenticationError 'does not support the requested SASL mechanism' \
    timeout 120 node "$here/with_kafkajs.js"
}
