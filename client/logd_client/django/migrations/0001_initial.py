"""Creates the tables of `logd_client.sql`. Without models, `makemigrations` ignores them."""

from __future__ import annotations

from typing import Any

from django.db import migrations, router
from django.db.migrations.operations.base import Operation

from logd_client._sql.joining import join
from logd_client._sql.modes import BLOCKING, finish
from logd_client._sql.schemas import named_schema
from logd_client.migrations import statements


class CreateTables(Operation):  # type: ignore[misc]
    """The operation that creates the missing tables, in PostgreSQL and SQLite."""

    def describe(self) -> str:
        return "Create the tables of logd"

    def state_forwards(self, app_label: str, state: object) -> None:
        """No model changes."""

    def database_forwards(self, app_label: str, editor: Any, *_states: object) -> None:
        connection = editor.connection
        if not router.allow_migrate(connection.alias, app_label):
            return
        if connection.vendor == "postgresql" and not (named_schema() or editor.collect_sql):
            # Plain statements would start a second set if another schema has the tables.
            finish(join(connection, BLOCKING))
        elif connection.vendor in ("postgresql", "sqlite"):
            for statement in statements(connection.vendor):
                editor.execute(statement, None)

    def database_backwards(self, app_label: str, editor: Any, *_states: object) -> None:
        """The tables stay: they may be older than the migration, and hold rows not yet sent."""


class Migration(migrations.Migration):  # type: ignore[misc]
    """The first migration of the application `logd`."""

    initial = True
    operations = (CreateTables(),)
