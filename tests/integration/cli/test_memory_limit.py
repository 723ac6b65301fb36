"""Budgets under the memory limit of a cgroup."""

import pytest

from logd.cli.commands.serve import _load
from logd.cli.local import memory_limit
from logd.model.node_config import load_node_config

MIB = 2**20


@pytest.mark.parametrize(
    ("listed", "files", "queue_bytes"),
    [
        ("0::/a/b", {"a/b/memory.max": "max", "a/memory.max": 576 * MIB}, "128MiB"),
        ("0::/", {"memory.max": 64 * MIB}, "32MiB"),
        ("5:cpu:/x\n4:memory:/docker/x", {"memory/memory.limit_in_bytes": 576 * MIB}, "128MiB"),
        ("0::/", {"memory.max": 1024 * MIB}, None),
        ("0::/", {}, None),
    ],
)
def test_the_lowest_limit_sizes_the_budgets(tmp_path, listed, files, queue_bytes):
    files = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in (files | {"proc/self/cgroup": listed}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    budgets = memory_limit.fitting_budgets(tmp_path)
    assert budgets.get("limits.memory_queue_bytes") == queue_bytes
    assert load_node_config(defaults=budgets)


@pytest.mark.parametrize(
    ("limit", "budget"), [(512 * MIB, "128MiB"), (64 * MIB, "16MiB"), ("max", "640MiB")]
)
def test_queue_state_follows_the_cgroup_or_the_machine(tmp_path, limit, budget):
    assert memory_limit.queue_state_budget(tmp_path) == {}
    for name, text in {
        "proc/self/cgroup": "0::/",
        "proc/meminfo": "MemTotal: 2097152 kB",
        "sys/fs/cgroup/memory.max": limit,
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert memory_limit.queue_state_budget(tmp_path) == {"limits.queue_state_bytes": budget}


def test_the_table_has_the_built_in_sizes():
    usual = {name: f"{size}MiB" for name, (size, _) in memory_limit.BUDGETS_MIB.items()}
    usual["limits.connections"] = str(memory_limit.CONNECTIONS[0])
    assert load_node_config(flags=usual)[0] == load_node_config()[0]


def test_settings_stay_and_remain_valid(monkeypatch):
    monkeypatch.setattr(memory_limit, "memory_limits", lambda _: [256 * MIB])
    limits = _load(None, None, {}, {"limits.fetch_bytes": "99MiB"}, dev=False)[0].limits
    assert (limits.produce_bytes, limits.fetch_bytes) == (16 * MIB, 99 * MIB)
    assert limits.connections == 571
    assert limits.queue_state_bytes == 42 * MIB
    assert _load(None, None, {}, {"limits.produce_bytes_per_connection": "64MiB"}, dev=False)
