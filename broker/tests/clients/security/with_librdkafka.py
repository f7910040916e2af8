"""The client of logins.sh for librdkafka."""

import os
import sys
import time

from confluent_kafka import Producer


def attempt(address: str, protocol: str, mechanism: str, secret: str, seconds: str) -> str:
    results = []
    login = {"sasl.username": "app", "sasl.password": secret}
    if mechanism == "OAUTHBEARER":
        login = {
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": "app",
            "sasl.oauthbearer.client.secret": secret,
            "sasl.oauthbearer.token.endpoint.url": os.environ["PROVIDER"] + "/token",
            "https.ca.location": "ca.pem",
        }
    config = {
        "bootstrap.servers": address,
        "broker.address.family": "v4",
        "security.protocol": protocol,
        "sasl.mechanism": mechanism,
        "ssl.ca.location": "ca.pem",
        "message.timeout.ms": 20000,
    }
    producer = Producer(config | login, error_cb=results.append)
    end = time.monotonic() + int(seconds)
    while True:
        producer.produce("logins", b"record", on_delivery=lambda error, _: results.append(error))
        while not results:
            producer.poll(0.1)
        if error := results.pop(0):
            return str(error)
        if time.monotonic() >= end:
            return "ok"


for line in sys.stdin:
    print(attempt(*line.split()), flush=True)
