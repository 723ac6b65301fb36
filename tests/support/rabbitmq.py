"""A real RabbitMQ 4 on loopback, with its management API and its shovel.

`.ci/install --long` installs it. `RABBITMQ_PREFIX` names another conda-forge environment.
"""

import base64
import contextlib
import json
import os
import urllib.error
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from tests.support.needs import need
from tests.support.quorum import wait_for
from tools.processes import HOST, Processes, free_ports

_PREFIX = Path(os.environ.get("RABBITMQ_PREFIX", "/opt/rabbitmq"))
_PLUGINS = "rabbitmq_management,rabbitmq_shovel,rabbitmq_shovel_management"


def rabbitmqadmin():
    """The path of version 1, a Python script that the management plugin ships."""
    path = next(_PREFIX.glob("lib/rabbitmq/plugins/*/priv/www/cli/rabbitmqadmin"), None)
    need(path, f"there is no RabbitMQ in {_PREFIX}: run .ci/install --long")
    return path


@dataclass(frozen=True)
class RabbitMQ:
    """A running server. Its administrator is `guest`, with the password `guest`."""

    amqp_port: int
    http_port: int
    #: The variables with which `rabbitmqctl` is found and reaches this server.
    environment: dict

    def url(self, vhost="/", login="guest:guest"):
        return f"amqp://{login}@{HOST}:{self.amqp_port}/{quote(vhost, safe='')}"

    def api(self, method, *path, body=None):
        """Call `/api/PATH`, with each part quoted. Return the status and the parsed answer."""
        route = "/".join(quote(part, safe="") for part in path)
        request = urllib.request.Request(
            f"http://{HOST}:{self.http_port}/api/{route}",
            None if body is None else json.dumps(body).encode(),
            {
                "Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(),
                "Content-Type": "application/json",
            },
            method=method,
        )
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            answer = opener.open(request, timeout=120)
        except urllib.error.HTTPError as refusal:
            answer = refusal
        with answer:
            return answer.status, json.loads(answer.read() or "null")


@contextlib.contextmanager
def rabbitmq(folder):
    """Run a new server with its files in `folder`."""
    scripts = _PREFIX / "lib" / "rabbitmq" / "sbin"
    need(scripts.is_dir(), f"there is no RabbitMQ in {_PREFIX}: run `.ci/install --long`")
    folder.mkdir(parents=True, exist_ok=True)
    amqp, http, epmd, distribution, tools = free_ports(5)
    (folder / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = {HOST}:{amqp}\n"
        f"management.tcp.ip = {HOST}\nmanagement.tcp.port = {http}\n"
        "collect_statistics_interval = 500\n"
        "log.console = true\nlog.console.level = warning\nlog.file = false\n"
    )
    (folder / "enabled_plugins").write_text(f"[{_PLUGINS}].\n")
    erlang = "-kernel inet_dist_use_interface {127,0,0,1} +sbwt none +sbwtdcpu none +sbwtdio none"
    environment = {
        "HOME": str(folder),
        "PATH": f"{scripts}:{os.environ['PATH']}:{_PREFIX / 'bin'}",
        "ERL_EPMD_ADDRESS": HOST,
        "ERL_EPMD_PORT": str(epmd),
        "ERL_FLAGS": erlang,
        "ELIXIR_ERL_OPTIONS": "+fnu",
        "RABBITMQ_NODENAME": "test@localhost",
        "RABBITMQ_DIST_PORT": str(distribution),
        "RABBITMQ_CTL_DIST_PORT_MIN": str(tools),
        "RABBITMQ_CTL_DIST_PORT_MAX": str(tools),
        "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
        "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "enabled_plugins"),
        "RABBITMQ_CONF_ENV_FILE": str(folder / "none.conf"),
        "RABBITMQ_MNESIA_BASE": str(folder / "data"),
        "RABBITMQ_LOG_BASE": str(folder / "log"),
    }
    processes = Processes(folder)
    try:
        processes.start("epmd", [str(_PREFIX / "bin/epmd"), "-address", HOST, "-port", str(epmd)])
        processes.wait_for_port(epmd)
        processes.start("rabbitmq", ["sh", str(scripts / "rabbitmq-server")], environment)
        for port in (distribution, http, amqp):
            processes.wait_for_port(port)
        server = RabbitMQ(amqp, http, environment)
        wait_for("the HTTP API answers", lambda: server.api("GET", "overview")[0] == 200)
        yield server
    finally:
        processes.kill()
