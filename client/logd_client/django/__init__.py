"""A backend for Django's tasks, and `manage.py logd_worker`; see docs/jobs/django.md.

INSTALLED_APPS = [..., "logd_client.django"]
TASKS = {"default": {"BACKEND": "logd_client.django.Backend"}}
"""

from __future__ import annotations

from logd_client.django._backend import Backend
from logd_client.django._current import current_job

__all__ = ["Backend", "current_job"]
