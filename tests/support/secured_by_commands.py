"""A real node with TLS in mode `enforced`, secured by the documented commands."""

from __future__ import annotations

import contextlib
import itertools
import shlex
import tempfile
from pathlib import Path

from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.certificates import Authority
from tests.support.nodes import RealNode, free_port

PASSWORD = "planted: pässword "


class SecuredNode:
    def __init__(self, folder):
        self.authority = Authority(folder / "certs")
        settings = self.authority.node().environment()
        settings["LOGD__LISTENERS__ADMIN"] = f"127.0.0.1:{free_port()}"
        self.node = RealNode(folder / "da ta%41", settings=settings)
        self.data = str(self.node.data_dir)
        reach = {"LOGD_BOOTSTRAP": self.node.address, "LOGD_SSL_CAFILE": self.authority.ca}
        self.nobody = Shell(clean_environ(folder) | reach)
        self._numbers = itertools.count()

    def secure(self):
        self.nobody.out(
            "cluster", "health", "--local", self.data, "--exit-when-healthy", "--timeout", "30"
        )
        password = self.nobody.out("user", "add", "admin", "--super", "--local", self.data)
        self.nobody.out("security", "enforce")
        self.admin = self.shell("admin", password.decode().strip())

    def shell(self, user, password=PASSWORD):
        login = {"LOGD_SASL_USERNAME": user, "LOGD_SASL_PASSWORD": password}
        return Shell(self.nobody.environ | login)

    def do(self, line, stdin=""):
        """Run a command as the administrator."""
        return self.admin.out(*shlex.split(line), stdin=stdin.encode()).decode()

    def user(self, rights=""):
        """A new user, and a topic of the same name with one record. `{0}` stands for the name."""
        name = f"u{next(self._numbers)}"
        self.do(f"user add {name} --password-file -", PASSWORD)
        self.do(f"topic create {name} -p 1")
        self.do(f"produce {name}", "first\n")
        if rights:
            self.do(f"acl allow {name} {rights.format(name)}")
        return name

    def options(self, user, password=PASSWORD):
        return {
            "bootstrap_servers": self.node.address,
            "ssl_cafile": self.authority.ca,
            "sasl_plain_username": user,
            "sasl_plain_password": password,
        }


@contextlib.contextmanager
def secured_node():
    # pytest's folders can be too long for a socket file.
    with tempfile.TemporaryDirectory() as folder:
        secured = SecuredNode(Path(folder))
        with secured.node:
            secured.secure()
            yield secured
