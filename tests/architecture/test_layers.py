"""The contracts of import-linter (`make layers`) bite: each is fed the import it forbids."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tomllib
from functools import partial
from itertools import takewhile
from pathlib import Path

import pytest

from tests.architecture.sources import ROOT

PACKAGES = [
    "logd/cli",
    "logd/backups",
    "logd/exports",
    "logd/mirror",
    "logd/definitions",
    "logd/console",
    "logd/testing",
    "logd/reports",
    "logd/rpc",
    "logd/http",
    "logd/kafka",
    "logd/amqp",
    "logd/schemas",
    "logd/registry",
    "logd/management",
    "logd/node/listeners",
    "logd/node/services",
    "logd/node/logins",
    "logd/node/network",
    "logd/runtime/cluster",
    "logd/runtime/groups",
    "logd/runtime/shares",
    "logd/runtime/machines",
    "logd/runtime/tier",
    "logd/runtime/repair",
    "logd/runtime/compaction",
    "logd/runtime/partitions",
    "logd/runtime/replication",
    "logd/runtime/retention",
    "logd/runtime/readers",
    "logd/runtime/replicas",
    "logd/runtime/writer",
    "logd/runtime/quorum",
    "logd/storage",
    "logd/native",
    "logd/consensus",
    "logd/metadata",
    "logd/replication",
    "logd/groups",
    "logd/transactions",
    "logd/runtime/transactions",
    "logd/queues",
    "logd/runtime/queues",
    "logd/runtime/messages",
    "logd/fairness",
    "logd/observe",
    "logd/tls",
    "logd/buckets",
    "logd/model",
    "logd/platform",
    "client/logd_client/_core",
    "client/logd_client/_engine",
    "client/logd_client/_transport",
    "client/logd_wire",
    "client/logd_proto/v1",
]
MODULES = [
    "logd/__main__.py",
    "logd/app.py",
    *(f"logd/backups/{name}.py" for name in ("folder", "log_writer", "store")),
    "client/logd_client/_transport/http2.py",
    "client/logd_client/_config.py",
    "client/logd_client/_consumer.py",
    "client/logd_client/_jobs.py",
    "client/logd_client/_plain_loop.py",
    "client/logd_client/_runtime.py",
    *(f"logd/node/{path.name}" for path in (ROOT / "logd/node").glob("*.py")),
    *(f"logd/node/services/{path.name}" for path in (ROOT / "logd/node/services").glob("*.py")),
    *(f"logd/runtime/{name}.py" for name in ("ports", "peers")),
    "logd/runtime/quorum/record_codec.py",
    "logd/runtime/groups/codec.py",
    "logd/runtime/queues/codec.py",
]
#: Lints each folder that is named on its input, and ends each report with a line of one NUL.
LINTER = """
import os, sys
from importlinter.cli import lint_imports

path = sys.path[:]
for line in sys.stdin:
    root = line.rstrip()
    os.chdir(root)
    sys.path[:] = [root, os.path.join(root, "client"), *path]
    lint_imports(config_filename=sys.argv[1], no_cache=True, no_logo=True)
    print("\\n\\0", flush=True)
"""


@pytest.fixture(scope="module")
def lint():
    """`verdicts` with one process for all trees: starting it takes longer than a check."""
    with subprocess.Popen(
        [sys.executable, "-c", LINTER, str(ROOT / "pyproject.toml")],
        env={**os.environ, "NO_COLOR": "1"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as linter:
        yield partial(verdicts, linter)


def verdicts(linter: subprocess.Popen[str], root: Path) -> dict[str, bool]:
    """Return contract name -> whether it is kept, for a tree that has only the planted imports."""
    for package in PACKAGES:
        folder = root / package
        folder.mkdir(parents=True, exist_ok=True)
        while folder.name not in {root.name, "client"}:
            (folder / "__init__.py").touch()
            folder = folder.parent
    for module in MODULES:
        (root / module).touch()
    print(root, file=linter.stdin, flush=True)
    report = "".join(takewhile(lambda line: line != "\0\n", linter.stdout))
    found = re.findall(r"^(.+) (KEPT|BROKEN)(?: .*)?$", report, re.MULTILINE)
    assert found, report
    return {" ".join(name.split()): verdict == "KEPT" for name, verdict in found}


def names() -> dict[str, str]:
    """Return the contracts: id -> name."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    contracts = project["tool"]["importlinter"]["contracts"]
    return {contract["id"]: contract["name"] for contract in contracts}


def test_a_tree_without_imports_keeps_every_contract(tmp_path: Path, lint) -> None:
    assert lint(tmp_path) == dict.fromkeys(names().values(), True)


@pytest.mark.parametrize(
    ("contract", "path", "planted"),
    [
        ("layers", "logd/storage/x.py", "import logd.runtime"),
        ("layers", "logd/storage/x.py", "import logd.metadata"),
        ("layers", "logd/app.py", "import logd.testing"),
        ("layers", "logd/http/x.py", "import logd.rpc"),
        ("layers", "logd/observe/x.py", "import logd.consensus"),
        ("layers", "logd/added/__init__.py", ""),
        ("runtime-layers", "logd/runtime/readers/x.py", "import logd.runtime.groups"),
        ("runtime-layers", "logd/runtime/writer/x.py", "import logd.runtime.replicas"),
        ("layers", "logd/node/x.py", "import logd.rpc"),
        ("layers", "logd/reports/x.py", "import logd.cli"),
        ("reports", "logd/reports/x.py", "import logd.node"),
        ("console", "logd/console/x.py", "import logd.node"),
        ("console", "logd/console/x.py", "import logd_client._engine"),
        ("engines", "logd/backups/x.py", "import logd.cli"),
        ("engines", "logd/backups/x.py", "import rich"),
        ("engines", "logd/definitions/x.py", "import typer"),
        ("log-writer", "logd/backups/log_writer.py", "import logd.backups.folder"),
        ("node-layers", "logd/node/broker.py", "import logd.node.access"),
        ("node-layers", "logd/node/network/x.py", "import logd.node.services"),
        ("service-layers", "logd/node/services/poller.py", "import logd.node.services.records"),
        ("node", "logd/node/x.py", "import logd_proto.v1"),
        ("edges", "logd/rpc/x.py", "import logd.node.broker"),
        ("machine-driver", "logd/runtime/machines/x.py", "import logd.groups"),
        ("client-layers", "client/logd_client/_core/x.py", "import logd_client._engine"),
        ("distributions", "client/logd_client/x.py", "import logd.model"),
        ("distributions", "client/logd_wire/x.py", "import logd_client"),
        ("wire", "client/logd_wire/x.py", "import grpc"),
        ("wire", "client/logd_wire/x.py", "from google.protobuf import message"),
        ("generated", "client/logd_proto/v1/x.py", "import grpc"),
        ("machines", "logd/metadata/x.py", "import asyncio"),
        ("machines", "logd/consensus/x.py", "import os.path"),
        ("machines", "logd/replication/x.py", "import time"),
        ("machines", "logd/groups/x.py", "import google.protobuf"),
        ("machines", "logd/transactions/x.py", "import time"),
        ("layers", "logd/transactions/x.py", "import logd.groups"),
        ("layers", "logd/groups/x.py", "import logd.replication"),
        ("layers", "logd/replication/x.py", "import logd.storage"),
        ("machines", "logd/model/x.py", "from random import random"),
        ("machines", "logd/observe/x.py", "import time"),
        ("storage", "logd/storage/x.py", "import asyncio"),
        ("runtime", "logd/runtime/x.py", "import logd_proto.v1"),
        ("runtime", "logd/runtime/x.py", "import prometheus_client"),
        ("http", "logd/http/x.py", "import grpc"),
        ("client-core", "client/logd_client/_core/x.py", "import time"),
        ("client-engine", "client/logd_client/_engine/x.py", "import grpc"),
        ("client-runtime", "client/logd_client/_transport/x.py", "import grpc"),
        ("client-transport", "logd/rpc/x.py", "import logd_client._transport.http2"),
        ("client-http2", "client/logd_client/_transport/http2.py", "import socket"),
    ],
)
def test_a_forbidden_import_is_seen(
    contract: str, path: str, planted: str, tmp_path: Path, lint
) -> None:
    (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / path).write_text(planted + "\n")
    broken = {name for name, kept in lint(tmp_path).items() if not kept}
    assert names()[contract] in broken


def test_a_cycle_is_seen(tmp_path: Path, lint) -> None:
    storage = tmp_path / "logd/storage"
    storage.mkdir(parents=True)
    (storage / "a.py").write_text("from logd.storage import b\n")
    (storage / "b.py").write_text("from logd.storage import a\n")
    assert lint(tmp_path)[names()["cycles"]] is False


def test_every_contract_has_a_bad_example() -> None:
    (mark,) = test_a_forbidden_import_is_seen.pytestmark  # type: ignore[attr-defined]
    shown = {contract for contract, _, _ in mark.args[1]}
    assert shown | {"cycles"} == set(names())


def test_the_record_codec_alone_may_use_protobuf(tmp_path: Path, lint) -> None:
    (tmp_path / "logd/runtime/quorum").mkdir(parents=True)
    (tmp_path / "logd/runtime/quorum/record_codec.py").write_text("import logd_proto.v1\n")
    (tmp_path / "logd/runtime/driver.py").write_text("import logd.runtime.quorum.record_codec\n")
    assert all(lint(tmp_path).values())
