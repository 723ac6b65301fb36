"""The names of `django.tasks`, or before Django 6 those of its backport `django_tasks`."""

from __future__ import annotations

from importlib.util import find_spec
from typing import TYPE_CHECKING

from logd_wire.installing import install_command

if not (find_spec("django") and (find_spec("django.tasks") or find_spec("django_tasks"))):
    raise ImportError(
        "logd_client.django needs Django 6, or Django 5.2 with django-tasks: "
        + install_command("django>=5.2", "django-tasks")
    )

if TYPE_CHECKING or not find_spec("django.tasks"):
    from django_tasks import signals, task_backends
    from django_tasks.backends.base import BaseTaskBackend
    from django_tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
    from django_tasks.exceptions import TaskResultDoesNotExist
    from django_tasks.utils import normalize_json
else:
    from django.tasks import signals, task_backends
    from django.tasks.backends.base import BaseTaskBackend
    from django.tasks.base import Task, TaskContext, TaskError, TaskResult, TaskResultStatus
    from django.tasks.exceptions import TaskResultDoesNotExist
    from django.utils.json import normalize_json

__all__ = [
    "BaseTaskBackend",
    "Task",
    "TaskContext",
    "TaskError",
    "TaskResult",
    "TaskResultDoesNotExist",
    "TaskResultStatus",
    "normalize_json",
    "signals",
    "task_backends",
]
