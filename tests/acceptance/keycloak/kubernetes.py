"""A real kube-apiserver and its etcd on loopback, with Kubernetes' default rights."""

import secrets
from contextlib import contextmanager

import httpx
from cryptography.hazmat.primitives import serialization

from tests.support.certificates import Authority
from tests.support.issuer import Key
from tests.support.needs import need_program
from tests.support.nodes import free_port
from tests.support.quorum import wait_for
from tools.processes import Processes


class Kubernetes:
    """An administrator's view of the API server, whose `url` is also its issuer."""

    def __init__(self, folder):
        self.port, self.authority = free_port(), Authority(folder / "certs")
        self.url, self.password = f"https://127.0.0.1:{self.port}", secrets.token_hex(16)

    def request(self, method, path, body=None, *, is_anonymous=False):
        login = {} if is_anonymous else {"authorization": f"Bearer {self.password}"}
        with httpx.Client(verify=self.authority.context(), timeout=60, trust_env=False) as http:
            return http.request(method, self.url + path, json=body, headers=login)

    def is_ready(self):
        try:
            return self.request("GET", "/readyz").is_success
        except httpx.TransportError:
            return False

    def token(self, namespace, account, *audiences):
        """What a kubelet would mount. Without `audiences` it is for the API server itself."""
        path = "/api/v1/namespaces"
        self.request("POST", path, {"metadata": {"name": namespace}})
        path += f"/{namespace}/serviceaccounts"
        self.request("POST", path, {"metadata": {"name": account}})
        wanted = {"spec": {"audiences": audiences, "expirationSeconds": 3_600}}
        made = self.request("POST", f"{path}/{account}/token", wanted)
        return made.raise_for_status().json()["status"]["token"]


def _command(program, options):
    flags = (f"--{name}={value}" for name, value in options.items())
    return [need_program(program, "it with `.ci/install --long`"), *flags]


@contextmanager
def running_kubernetes(folder):
    kubernetes = Kubernetes(folder)
    clients, peers = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    key = Key("RS256").private.private_bytes(*form, serialization.NoEncryption())
    (signing := folder / "signing.key").write_bytes(key)
    (users := folder / "users.csv").write_text(f"{kubernetes.password},admin,1,system:masters\n")
    serving = kubernetes.authority.node()
    etcd = {
        "data-dir": folder / "etcd",
        "listen-client-urls": clients,
        "advertise-client-urls": clients,
        "listen-peer-urls": peers,
        "initial-advertise-peer-urls": peers,
        "initial-cluster": f"default={peers}",
    }
    api = {
        "etcd-servers": clients,
        "bind-address": "127.0.0.1",
        "advertise-address": "127.0.0.1",
        "endpoint-reconciler-type": "none",
        "secure-port": kubernetes.port,
        # As in a real cluster, discovery names another address than the issuer's for the keys.
        "external-hostname": "localhost",
        "tls-cert-file": serving.cert,
        "tls-private-key-file": serving.key,
        "token-auth-file": users,
        "authorization-mode": "RBAC",
        "service-account-issuer": kubernetes.url,
        "service-account-key-file": signing,
        "service-account-signing-key-file": signing,
        "service-cluster-ip-range": "10.96.0.0/24",
    }
    processes = Processes(folder)
    try:
        processes.start("etcd", _command("etcd", etcd))
        processes.start("kube-apiserver", _command("kube-apiserver", api))
        wait_for("the API server serves", lambda: processes.check() or kubernetes.is_ready(), 300)
        yield kubernetes
    finally:
        processes.kill()
