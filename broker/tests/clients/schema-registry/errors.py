"""Each request in turn, with the error code or the fields that it must return."""
import os

from rest import call

URL = os.environ["RINGLANE_REGISTRY"]
INT, TEXT, ADD = {"schema": '"int"'}, {"schema": '"string"'}, "POST /subjects/e/versions"
DEEP = '{"type":"array","items":' * 20_000 + '"int"' + "}" * 20_000
OWNER = {"properties": {"owner": "billing"}}
RULES = {"domainRules": [{"name": "check", "type": "CEL", "expr": "true"}]}
STEPS = [
    (ADD, b"{", 400),
    (ADD, {}, 42201),
    (ADD, {"schema": DEEP}, 42201),
    (ADD, {"schema": '"int"' + " " * 1_100_000}, 42201),
    (ADD, {**INT, "schemaType": "XML"}, 42201),
    (ADD, {**INT, "references": [{"name": "self", "subject": "e", "version": 1}]}, 42201),
    (ADD, {**INT, "schemaTagsToAdd": [{}]}, 422),
    (ADD, {**INT, "id": 9000}, 42205),
    ("POST /subjects/:.__GLOBAL:e/versions", INT, 42208),
    ("GET /subjects/e/versions", None, 40401),
    (ADD, {**INT, "metadata": OWNER, "ruleSet": RULES}, {"version": 1}),
    (ADD, INT, {"version": 1, "metadata": OWNER, "ruleSet": RULES}),
    (ADD, {"schema": '"long"', "metadata": {}}, {"version": 2, "metadata": None, "ruleSet": RULES}),
    ("GET /subjects/e/metadata?key=owner&value=billing", None, {"version": 1}),
    (ADD, TEXT, 409),
    ("POST /subjects/e", TEXT, 40403),
    ("POST /compatibility/subjects/e/versions/1?verbose=true", TEXT, {"is_compatible": False}),
    ("GET /subjects/e/versions/0", None, 42202),
    ("GET /subjects/e/versions/3", None, 40402),
    ("GET /subjects/e/versions/1?format=resolved", None, 422),
    ("GET /subjects/e/versions?offset=1&limit=5", None, [2]),
    ("GET /subjects?subjectPrefix=e", None, ["e"]),
    ("GET /schemas/ids/x", None, 40403),
    ("PATCH /subjects/e/versions", None, 405),
    ("GET /associations/resources/-/e", None, 404),
    ("GET /config/e", None, 40408),
    ("PUT /config/e", {"compatibility": "SIDEWAYS"}, 42203),
    ("PUT /config/e", {"alias": "other"}, 422),
    ("PUT /config/e", {"normalize": True}, {"normalize": True}),
    ("GET /config/e?defaultToGlobal=true", None, {"compatibilityLevel": "BACKWARD"}),
    ("PUT /mode/e", {"mode": "OFF"}, 42204),
    ("PUT /mode/e", {"mode": "IMPORT"}, 42205),
    ("PUT /mode/e?force=true", {"mode": "IMPORT"}, {"mode": "IMPORT"}),
    (ADD, {**TEXT, "id": 1, "version": 5}, 42205),
    (ADD, {**TEXT, "id": 9000, "version": 5}, {"id": 9000, "version": 5}),
    ("DELETE /subjects/e/versions/5?permanent=true", None, 40407),
    ("DELETE /subjects/e?permanent=true", None, 40405),
    ("DELETE /subjects/e", None, [1, 2, 5]),
    ("DELETE /subjects/e", None, 40404),
    ("DELETE /subjects/e/versions/5", None, 40406),
    ("GET /mode/e", None, 40409),
    ("GET /schemas/ids/9000", None, TEXT),
    ("DELETE /subjects/e?permanent=true", None, [1, 2, 5]),
    ("GET /schemas/ids/9000", None, 40403),
    (ADD, TEXT, {"id": 9001, "version": 1}),
]

for request, body, expected in STEPS:
    method, path = request.split()
    status, found = call(method, URL + path, body)
    if isinstance(expected, int):
        holds = str(expected).startswith(str(status)) and found["error_code"] == expected
    elif isinstance(expected, dict):
        holds = status == 200 and all(found.get(key) == it for key, it in expected.items())
    else:
        holds = found == expected
    assert holds, f"{request} {str(body)[:100]}: expected {expected}, found {status} {found}"
assert call("POST", URL + "/subjects/e", INT, "text/plain")[0] == 415
assert call("POST", URL + "/subjects/e", {"schema": " " * 3_000_000})[0] == 413
