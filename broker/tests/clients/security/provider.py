"""An identity provider on loopback: provider.py HTTP_PORT HTTPS_PORT.

It writes jwks.json and NAME.jwt into the current directory, serves the former at /jwks, and issues
tokens at /token. The client secret chooses the token by its NAME.
"""

import base64
import json
import ssl
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

RSA = rsa.generate_private_key(65537, 2048)
KEYS = {f"{family}{bits}": RSA for family in ("RS", "PS") for bits in (256, 384, 512)} | {
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "EdDSA": ed25519.Ed25519PrivateKey.generate(),
}


def token(algorithm: str = "RS256", kid: str = "", **changes: object) -> str:
    now = int(time.time())
    claims = {"iss": "provider", "aud": "kafka", "sub": "app", "iat": now - 900, "exp": now + 3600}
    return jwt.encode(claims | changes, KEYS.get(algorithm), algorithm, {"kid": kid or algorithm})


def jwks(algorithms: dict[str, str], reused: rsa.RSAPrivateKey) -> str:
    keys = [
        jwt.get_algorithm_by_name(name).to_jwk(KEYS[name].public_key(), as_dict=True) | {"kid": kid}
        for kid, name in algorithms.items()
    ]
    jwk = jwt.get_algorithm_by_name("RS256").to_jwk(reused.public_key(), as_dict=True)
    keys.append(jwk | {"kid": "reused"})
    return json.dumps({"keys": keys})


TOKENS = {name: token(name) for name in [*KEYS, "none"]} | {
    "app-secret": token(),
    "expired": token(exp=int(time.time()) - 60),
    "foreign-issuer": token(iss="other"),
    "foreign-audience": token(aud=["other"]),
    "replaced": token(kid="reused"),
    "rotated": token(kid="rotated"),
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.respond(200, Path("jwks.json").read_text())

    def do_POST(self) -> None:
        form = self.rfile.read(int(self.headers["Content-Length"]))
        basic = base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode()
        issued = TOKENS.get(basic.removeprefix("app:"))
        if issued and b"grant_type=client_credentials" in form:
            self.respond(200, json.dumps({"access_token": issued, "token_type": "bearer"}))
        else:
            self.respond(401, json.dumps({"error": "invalid_client"}))

    def respond(self, status: int, body: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())


def main() -> None:
    for name, text in TOKENS.items():
        Path(f"{name}.jwt").write_text(text)
    retired = rsa.generate_private_key(65537, 2048)
    Path("jwks.json").write_text(jwks({name: name for name in KEYS}, retired))
    Path("rotated.json").write_text(jwks({"rotated": "RS256", "RS256": "RS256"}, RSA))
    http, https = (ThreadingHTTPServer(("127.0.0.1", int(port)), Handler) for port in sys.argv[1:])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("server.pem")
    https.socket = context.wrap_socket(https.socket, server_side=True)
    threading.Thread(target=http.serve_forever, daemon=True).start()
    Path("ready").touch()
    https.serve_forever()


main()
