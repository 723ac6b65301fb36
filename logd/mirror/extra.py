"""Whether the libraries of the extra `mirror` are installed."""

from __future__ import annotations

from importlib.util import find_spec
from typing import Final

from logd_wire.installing import install_command

from logd.mirror.source_errors import BadSourceConfig

REQUIREMENTS: Final = {"aiokafka": "aiokafka>=0.15,<0.16", "cryptography": "cryptography>=42"}


def require_extra() -> None:
    """Raise BadSourceConfig with the command that installs what is missing."""
    if missing := [wanted for name, wanted in REQUIREMENTS.items() if find_spec(name) is None]:
        raise BadSourceConfig(
            f"this command needs logd's extra `mirror`: run `{install_command(*missing)}`"
        )
