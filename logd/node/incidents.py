"""Unforeseen exceptions are logged under a number; the caller learns only that number."""

from __future__ import annotations

import itertools
import logging
from typing import Final

from logd_wire.errors import (
    ErrorCode,
    LogdError,
    error_for,
)

_logger = logging.getLogger(__name__)

_CLUSTER_CODES: Final = frozenset(code for code in ErrorCode if code > 0)
_incidents = itertools.count(1)


def presentable(error: BaseException, where: str) -> LogdError:
    """Return what the peer may be told about `error`, which happened in `where`.

    Errors of the cluster pass. Everything else, errors of the client's half of the catalogue
    included, is a defect of the node: it is logged with its trace, and the peer learns only the
    number under which the log has it.
    """
    if isinstance(error, LogdError) and error.code in _CLUSTER_CODES:
        return error
    if isinstance(error, LogdError) and error.code is ErrorCode.TIMEOUT:
        return error_for(ErrorCode.REQUEST_TIMED_OUT, error.message, hint=error.hint)
    incident = next(_incidents)
    _logger.error("incident %d in %s", incident, where, exc_info=error)
    return LogdError(
        f"internal error in {where}, incident {incident}",
        hint="the node's log has the details under this number",
    )
