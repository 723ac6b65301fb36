"""TLS and a login for the nodes of a benchmark."""

from __future__ import annotations

import secrets
from pathlib import Path

from logd.tls.issuing import issue, new_authority
from tools.processes import HOST


def prepare(folder: Path) -> str:
    """Write certificates and a password; returns the nodes' settings as TOML."""
    authority = new_authority(days=30)
    node = issue(authority, "node", days=30, hosts=[HOST])
    files = {
        "ca": authority.certificate_pem,
        "cert": node.certificate_pem,
        "key": node.key_pem,
        "password": secrets.token_hex().encode(),
    }
    for name, content in files.items():
        (folder / name).touch(0o600)
        (folder / name).write_bytes(content)
    tls = "".join(f'{name} = "{folder / name}"\n' for name in ("ca", "cert", "key"))
    return f'[tls]\n{tls}[security]\nadmin_password_file = "{password_file(folder)}"\n'


def password_file(folder: Path) -> Path:
    return folder / "password"


def client_options(folder: Path) -> dict[str, str]:
    """The arguments with which a client reaches the nodes of `prepare`."""
    return {
        "ssl_cafile": str(folder / "ca"),
        "sasl_plain_username": "admin",
        "sasl_plain_password": password_file(folder).read_text(),
    }
