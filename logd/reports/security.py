"""The document of a cluster's security, with advice on what to do next."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from logd_client import SecurityInfo


def security_document(found: SecurityInfo) -> dict[str, Any]:
    """Mode, users, rules and listeners, and the lines of `advice`."""
    return asdict(found) | {"advice": _advice(found)}


def _advice(found: SecurityInfo) -> list[str]:
    lines = []
    if found.mode == "open":
        first = "" if found.super_users else "`logd user add admin --super --local DATA_DIR`, then "
        lines.append(
            "the cluster is open: whoever reaches it may do everything. To secure it, run "
            f"{first}`logd security enforce --local DATA_DIR` on a node; with clients in service, "
            "`logd security report` comes first"
        )
        if found.rules:
            lines.append("its rules are not applied in this mode")
    if found.mode == "report":
        lines.append(
            "nobody is refused yet: when `logd security denied` stays empty, "
            "run `logd security enforce`"
        )
    if plain := [each.name for each in found.listeners if each.exposed and not each.tls]:
        lines.append(
            f"reachable without TLS: {', '.join(plain)}. Set tls.cert, tls.key and tls.ca; "
            "`logd tls init` makes them"
        )
    return lines
