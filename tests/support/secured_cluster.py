"""Real nodes that enforce TLS and logins from their first start."""

from logd_client import Admin

from tests.support.certificates import Authority
from tests.support.quorum import RealCluster


class SecuredCluster(RealCluster):
    """A cluster with its own authority, and its own password for `admin`."""

    def __init__(self, folder, count, settings=None):
        folder.mkdir()
        self.authority, self.password = Authority(folder / "certs"), f"password of {folder.name}"
        (secret := folder / "password").touch(0o600)
        secret.write_text(self.password)
        settings = self.authority.node().environment() | (settings or {})
        settings["LOGD__SECURITY__ADMIN_PASSWORD_FILE"] = str(secret)
        super().__init__(folder, count, settings=settings)

    def login(self, user="app", password="password of app"):
        return {
            "bootstrap_servers": self.bootstrap,
            "ssl_cafile": self.authority.ca,
            "sasl_plain_username": user,
            "sasl_plain_password": password,
        }

    def _admin_at(self, addresses):
        return Admin(**self.login("admin", self.password) | {"bootstrap_servers": addresses})

    def variables(self, *user):
        """The same login for a command."""
        return {f"LOGD_{name.upper()}": value for name, value in self.login(*user).items()}
