"""Whether code is part of a run. Consumers without one ask too, so this imports little."""

from __future__ import annotations

from contextvars import ContextVar

from logd_wire.platform.forks import register_at_fork

#: True in handlers, hooks and listeners. A run in there is part of what the outer run must finish.
inside_run: ContextVar[bool] = ContextVar("logd_inside_run", default=False)
register_at_fork(after_in_child=lambda: inside_run.set(False))


def is_inside_run() -> bool:
    """Whether the caller is part of a run, and so must not wait for one."""
    return inside_run.get()
