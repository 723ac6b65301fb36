"""What the client refuses at once: a node that is too old, and options without effect."""

from dataclasses import replace

import pytest
from logd_client import ConfigError, ErrorCode, LogdError
from logd_client.schemas import SchemaRegistry

from logd.node.services.cluster import ClusterService
from tests.integration.jobs.scenes import in_memory


@pytest.mark.parametrize("call", ["send", "add", "admin"])
@in_memory
async def test_a_node_that_is_too_old_is_named(cluster, monkeypatch, call):
    hello = ClusterService.hello
    monkeypatch.setattr(
        ClusterService, "hello", lambda *given: replace(hello(*given), version="0.5.0")
    )
    calls = {
        "send": lambda: cluster.producer().send_and_wait("t", b""),
        "add": lambda: cluster.app().queue("q").add("task"),
        "admin": lambda: cluster.admin().list_topics(),
    }
    with pytest.raises(LogdError, match=r"runs logd 0\.5\.0.*upgrade the nodes first") as refused:
        await calls[call]()
    assert refused.value.code is ErrorCode.UNSUPPORTED_VERSION


@in_memory
async def test_options_for_processes_need_a_task_in_a_process(cluster):
    app = cluster.app()
    app.queue("q").task(name="t")(lambda: None)
    with pytest.raises(ConfigError, match="process=True"):
        await app.run(max_jobs=5)


@pytest.mark.parametrize("option", ["password", "ca_file"])
def test_a_registry_refuses_what_it_would_not_use(option):
    with pytest.raises(ConfigError, match="the registry has a"):
        SchemaRegistry("http://localhost:1", **{option: "x"})
