"""A real kube-apiserver and StatefulSet controller, and a stand-in for the kubelet that runs pods as sandbox hosts."""

import base64
import json
import secrets
import subprocess

from sandbox import GATEWAY, WORK, Host, certificate, run, until, write

PORT = 6443
KEYS = WORK / "api"


def start_api_server():
    """Returns the processes."""
    certificate(KEYS, f"IP:{GATEWAY}")
    token = secrets.token_hex()
    write(KEYS / "tokens", f"{token},admin,admin,system:masters\n")
    commands = [
        f"etcd --data-dir {WORK}/etcd",
        f"""kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address={GATEWAY} --advertise-address={GATEWAY}
            --secure-port={PORT} --endpoint-reconciler-type=none --service-cluster-ip-range=10.78.0.0/24
            --tls-cert-file={KEYS}/tls.crt --tls-private-key-file={KEYS}/tls.key --token-auth-file={KEYS}/tokens
            --authorization-mode=RBAC --service-account-issuer=test --service-account-key-file={KEYS}/tls.crt
            --service-account-signing-key-file={KEYS}/tls.key""",
    ]
    with (KEYS / "log").open("w") as log:
        processes = [subprocess.Popen(command.split(), stderr=log) for command in commands]
    config = {
        "clusters": [
            {"name": "own", "cluster": {"server": f"https://{GATEWAY}:{PORT}", "certificate-authority": f"{KEYS}/ca.crt"}}
        ],
        "users": [{"name": "own", "user": {"token": token}}],
        "contexts": [{"name": "own", "context": {"cluster": "own", "user": "own"}}],
        "current-context": "own",
    }
    write(WORK / ".kube/config", json.dumps(config)).chmod(0o600)
    probe = ["curl", "-fsS", "--cacert", KEYS / "ca.crt", f"https://{GATEWAY}:{PORT}/readyz"]
    until(lambda: processes[1].poll() or run(*probe), 300)
    assert processes[1].poll() is None, (KEYS / "log").read_text()[-2000:]
    controller = f"""kube-controller-manager --kubeconfig={WORK}/.kube/config --leader-elect=false --secure-port=0
        --controllers=statefulset"""
    with (KEYS / "controller.log").open("w") as log:
        return [*processes, subprocess.Popen(controller.split(), stderr=log)]


def get(kind, name):
    return json.loads(run("kubectl", "get", kind, name, "-o", "json"))


def create(kind, metadata, *options, **fields):
    manifest = {"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}
    run("kubectl", "create", "-f", "-", *options, stdin=json.dumps(manifest))


def volume_files(volume, spec):
    if source := volume.get("configMap"):
        data = get("configmap", source["name"])["data"]
        return {item["path"]: data[item["key"]] for item in source["items"]}
    if source := volume.get("secret"):
        return {key: base64.b64decode(value).decode() for key, value in get("secret", source["secretName"])["data"].items()}
    if "projected" in volume:
        return {"token": run("kubectl", "create", "token", spec["serviceAccountName"]), "ca.crt": (KEYS / "ca.crt").read_text()}
    return {}


class Pod(Host):
    def __init__(self, name, node="", subdomain=""):
        super().__init__(name, alias=subdomain and f"{name}.{subdomain}.default.svc.cluster.local")
        self.fields = {"metadata.name": name, "spec.nodeName": node, "status.hostIP": GATEWAY}
        self.variables |= {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": PORT}
        self.volumes, self.container = WORK / "volumes" / name, {}

    def prepare(self, spec):
        """Fills the volumes, runs the init containers, and returns the main container's command."""
        self.user = "{runAsUser}:{runAsGroup}".format(**spec["securityContext"])
        for volume in spec["volumes"]:
            for path, text in volume_files(volume, spec).items():
                write(self.volumes / volume["name"] / path, text)
        for container in spec.get("initContainers", []):
            self.run(*self.enter(container))
        return self.enter(spec["containers"][0])

    def enter(self, container):
        self.container, self.read_only = container, container["securityContext"]["readOnlyRootFilesystem"]
        for variable in container.get("env", []):
            value = variable.get("value") or self.fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            self.variables[variable["name"]] = value
        self.mounts = {mount["mountPath"]: self.volumes / mount["name"] for mount in container["volumeMounts"]}
        run("install", "-d", "-m", "777", *self.mounts.values())
        return container["command"] + container.get("args", [])

    def probe(self, kind):
        request = self.container[f"{kind}Probe"]["httpGet"]
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"])
        url = f"http://{self.address}:{port}{request['path']}"
        return run("curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}", url) == "200"

    def wait_until_ready(self):
        self.wait_for()
        until(lambda: self.probe("readiness"))

    def pre_stop(self):
        return self.container["lifecycle"]["preStop"]["exec"]["command"]

    def report(self, is_ready):
        """Sets the pod's condition, as its kubelet would, and returns the pod's uid."""
        status = json.dumps({"status": {"conditions": [{"type": "Ready", "status": str(is_ready)}]}})
        until(lambda: run("kubectl", "patch", "pod", self.name, "--subresource=status", "-p", status))
        return get("pod", self.name)["metadata"]["uid"]
