"""The entry of `INSTALLED_APPS` that provides the command `logd_worker`, and the migration."""

from __future__ import annotations

from django.apps import AppConfig


class LogdConfig(AppConfig):  # type: ignore[misc]
    """The application `logd_client.django`, whose default label would be `django`."""

    name = "logd_client.django"
    label = verbose_name = "logd"
