"""The console says what a change deletes, shows losses, obeys protection and names its visitor."""

import logging

from logd_client import TopicPartition
from logd_client.aio import Producer

from tests.support.console import text_of


async def test_a_loss_is_announced_and_shown(console):
    await console.admin.create_topic("t")
    async with Producer(console.address) as producer:
        for _ in range(10):
            await producer.send("t", b"a", timestamp=1_000)
    await console.admin.alter_group_offsets("g", {TopicPartition("t", 0): 2}, dry_run=False)
    for setting, value in (("retention.ms", "7"), ("retention.records", "0")):
        question = text_of(await console.post("/topics/t/settings", setting=setting, value=value))
        assert "deletes up to 10 of the 10 records" in question
        assert "Group 'g' has not read 8 of them" in question
    page = await console.post("/topics/t/settings", setting="cleanup.policy", value="compact")
    assert "Compaction deletes 10 of the 10 records" in text_of(page)
    await console.admin.delete_records("t", {0: -1})
    assert "8 lost to retention or a trim" in text_of(await console.get("/groups/g"))
    assert "lost records" in text_of(await console.get("/groups"))


async def test_a_topic_is_protected_in_the_console(console, caplog):
    caplog.set_level(logging.INFO, "logd.audit")
    await console.admin.create_topic("t")
    assert "deletion.protection" in (await console.get("/topics/t")).text
    await console.post("/topics/t/settings", setting="deletion.protection", value="true")
    for action in ("delete", "trim"):
        assert "is protected" in text_of(await console.post(f"/topics/t/{action}", before="end"))
    assert [line for line in caplog.messages if "console" in line] == [
        "User:ANONYMOUS at 127.0.0.1 used /topics/t/settings in the console"
    ]
