"""The objects of cluster/kubernetes, and their pods as local processes.

Each pod has a loopback address in place of its names, and each mount is a folder.
"""

import contextlib
import http.client
import os
import re
import ssl
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

import yaml

from tests.integration.cli.conftest import clean_environ
from tests.support.needs import need_linux
from tests.support.nodes import ROOT, free_port
from tests.support.quorum import PATIENCE_S

FOLDER = ROOT / "cluster/kubernetes"
KUSTOMIZATION = yaml.safe_load((FOLDER / "kustomization.yaml").read_text())
NAMESPACE = KUSTOMIZATION["namespace"]
OBJECTS = {
    (each["kind"], each["metadata"]["name"]): each
    for name in KUSTOMIZATION["resources"]
    for each in yaml.safe_load_all((FOLDER / name).read_text())
}
NODES = OBJECTS["StatefulSet", "logd"]["spec"]
CONSOLE = OBJECTS["Deployment", "logd-console"]["spec"]
#: A service and a deployment, which the kustomization leaves out.
BACKUP = list(yaml.safe_load_all((FOLDER / "backup.yaml").read_text()))
IDS = range(NODES["ordinals"]["start"], NODES["ordinals"]["start"] + NODES["replicas"])
DOMAIN = f"{NODES['serviceName']}.{NAMESPACE}.svc"
#: The service `logd` leads to any node.
ADDRESSES = {f"logd-{number}.{DOMAIN}": f"127.0.0.1{number}" for number in IDS} | {
    f"logd.{NAMESPACE}.svc": "127.0.0.12",
    f"logd-console.{NAMESPACE}.svc": "127.0.0.20",
}
_IMAGE = (ROOT / "cluster/Dockerfile").read_text()


class Machine:
    """The administrator's shell, and what the pods share."""

    def __init__(self, home, stack):
        need_linux("loopback addresses beside 127.0.0.1")
        self.home, self.stack, self.secrets = home, stack, {}
        self.ports = defaultdict(free_port)
        self.environ = clean_environ(home)
        self.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"

    def local(self, text):
        """`text` with loopback addresses and free ports."""
        for name, address in ADDRESSES.items():
            text = re.sub(rf"(?<![\w.-]){re.escape(name)}", address, text)
        return re.sub(r"(?<=\.\d\d):(\d+)", lambda at: f":{self.ports[int(at[1])]}", text)

    def type(self, line):
        """Run a documented line. Of kubectl's, only those that create a secret have an effect."""
        if found := re.fullmatch(r"kubectl .* create secret generic (\S+) --from-file=(\S+)", line):
            self.secrets[found[1]] = self.type(f"echo {found[2]}").split()
        if line.startswith("kubectl"):
            return ""
        pods = ",".join(ADDRESSES[f"logd-{number}.{DOMAIN}"] for number in IDS)
        line = self.local(line).replace(f"'*.{DOMAIN}'", f"'*.{DOMAIN},{pods}'")
        return subprocess.check_output(
            ["bash", "-ec", line], cwd=self.home, env=self.environ, text=True, timeout=PATIENCE_S
        )


class Pod:
    """The one container of a workload's pod, treated as a kubelet does."""

    def __init__(self, machine, workload, name, host, index=None):
        spec = workload["template"]["spec"]
        [self.container] = spec["containers"]
        self.machine, self.host, self.address = machine, host, ADDRESSES[host]
        self.folder = machine.home / name
        self._mount(spec["volumes"])
        fields = {
            "metadata.name": name,
            "metadata.namespace": NAMESPACE,
            "metadata.labels['apps.kubernetes.io/pod-index']": str(index),
        }
        self.variables = {}
        for each in self.container["env"]:
            source = each.get("valueFrom")
            value = fields[source["fieldRef"]["fieldPath"]] if source else each["value"]
            self.variables[each["name"]] = self._expand(value)
        variables = dict(re.findall(r"(LOGD__\w+)=(\S+)", _IMAGE)) | self.variables
        # A busy machine must not fence a node.
        variables |= {"LOGD__NODE__SESSION_MS": "10s", "LOGD__REPLICATION__LAG_MS_MAX": "10s"}
        self.environ = machine.environ | {key: self._local(text) for key, text in variables.items()}

    def _mount(self, volumes):
        secrets = {each["name"]: each["secret"] for each in volumes if "secret" in each}
        for mount in self.container["volumeMounts"]:
            folder = self.folder / mount["mountPath"].lstrip("/")
            folder.mkdir(parents=True)
            if secret := secrets.get(mount["name"]):
                for source in map(Path, self.machine.secrets[secret["secretName"]]):
                    (folder / source.name).write_bytes((self.machine.home / source).read_bytes())
                    (folder / source.name).chmod(secret["defaultMode"])
            else:
                (folder / "lost+found").mkdir()

    def _expand(self, text):
        return re.sub(r"\$\((\w+)\)", lambda found: self.variables[found[1]], text)

    def _local(self, text):
        text = self.machine.local(re.sub(r"0\.0\.0\.0|\[::\]|(?<==)::$", self.address, text))
        text = re.sub(r"(?<=--port=)\d+", lambda at: str(self.machine.ports[int(at[0])]), text)
        return re.sub(r"/(etc|var/lib)/logd", lambda at: f"{self.folder}{at[0]}", text)

    def port(self, name):
        [number] = (at["containerPort"] for at in self.container["ports"] if at["name"] == name)
        return self.machine.ports[number]

    def arguments(self):
        return [self._local(self._expand(word)) for word in self.container["args"]]

    def start(self):
        command = ["logd", *self.arguments()]
        self.process = subprocess.Popen(command, env=self.environ, cwd=self.folder)
        self.machine.stack.callback(self.machine.stack.enter_context(self.process).kill)

    def get(self, port, path, headers=None):
        """The status and the body. Like a kubelet, it does not verify the certificate."""
        trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        trust.check_hostname, trust.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(
            self.address, self.port(port), context=trust, timeout=PATIENCE_S
        )
        with contextlib.closing(connection):
            # A kubelet sends the pod's address, which is not one of loopback.
            connection.request("GET", path, headers={"Host": "10.0.0.7", **(headers or {})})
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def passes(self, *probes):
        assert self.process.poll() is None, f"{self.host} has ended"
        requests = [self.container[f"{name}Probe"]["httpGet"] for name in probes]
        assert all(each["scheme"] == "HTTPS" for each in requests)
        try:
            return all(self.get(each["port"], each["path"])[0] == 200 for each in requests)
        except OSError:
            return False

    def pre_stop(self):
        """Run the hook, and return what it said. Kubernetes expands no variable in it."""
        command = self.container["lifecycle"]["preStop"]["exec"]["command"]
        done = subprocess.run(
            command, env=self.environ, cwd=self.folder, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stderr

    def terminate(self):
        self.process.terminate()
        return self.process.wait(PATIENCE_S)
