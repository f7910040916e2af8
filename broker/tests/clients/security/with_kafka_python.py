"""The client of logins.sh for kafka-python."""

import logging
import multiprocessing
import os
import re
import sys
import time
from contextlib import closing
from pathlib import Path

from kafka import KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider


class TokenFile(AbstractTokenProvider):
    def __init__(self, name: str) -> None:
        self.path = Path(f"{name}.jwt")

    def token(self) -> str:
        return self.path.read_text()


class ExitOnSaslError(logging.Handler):
    """The client only logs a failed login, and retries it until its bootstrap times out."""

    def emit(self, record: logging.LogRecord) -> None:
        if re.search(r"Sasl\w+Error", record.getMessage()):
            print(repr(record.getMessage()), flush=True)
            os._exit(0)


def attempt(address: str, protocol: str, mechanism: str, secret: str, seconds: str) -> None:
    producer = KafkaProducer(
        bootstrap_servers=address,
        security_protocol=protocol,
        ssl_cafile="ca.pem",
        sasl_mechanism=mechanism,
        sasl_plain_username="app",
        sasl_plain_password=secret,
        sasl_oauth_token_provider=TokenFile(secret),
        sasl_kerberos_service_name=secret,
    )
    end = time.monotonic() + int(seconds)
    with closing(producer):
        while True:
            producer.send("logins", b"record").get(20)
            if time.monotonic() >= end:
                break
    print("ok", flush=True)


logging.getLogger("kafka").addHandler(ExitOnSaslError(logging.WARNING))
for line in sys.stdin.readlines():
    process = multiprocessing.get_context("fork").Process(target=attempt, args=line.split())
    process.start()
    process.join()
    if process.exitcode:
        sys.exit(process.exitcode)
